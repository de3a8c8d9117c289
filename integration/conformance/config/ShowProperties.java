import org.apache.zookeeper.server.quorum.QuorumPeerConfig;

/** Parses a zoo.cfg as ZooKeeper's server does, and prints the system properties that the server would then read. */
public final class ShowProperties {

    public static void main(String[] paths) throws QuorumPeerConfig.ConfigException {
        new QuorumPeerConfig().parse(paths[0]);
        System.getProperties().forEach((name, value) -> System.out.println(name + "=" + value));
    }
}
