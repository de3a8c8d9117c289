package zkbridge.suites;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.zookeeper.server.ServerCnxn;
import org.apache.zookeeper.server.ServerCnxnFactory;
import org.apache.zookeeper.server.ZooKeeperServer;

/**
 * A connection factory for ZooKeeper's own tests, selected by the system property `zookeeper.serverCnxnFactory`. The
 * test's ZooKeeperServer stays idle, and a separate server process listens on its port.
 */
public final class ProcessFactory extends ServerCnxnFactory {
    private InetSocketAddress address;
    private int perHost;
    private ServerProcess process;

    @Override
    public void configure(InetSocketAddress wanted, int maxClientCnxns, int backlog, boolean isSecure) {
        address = wanted.getPort() == 0 ? new InetSocketAddress(ServerProcess.freePort()) : wanted;
        perHost = maxClientCnxns;
        secure = isSecure;
    }

    @Override
    public void startup(ZooKeeperServer idle, boolean isToStart) throws IOException {
        setZooKeeperServer(idle);
        Properties properties = new Properties();
        properties.put("clientPort", Integer.toString(getLocalPort()));
        // The process gets its own folder, because zkbridge refuses one that holds the idle server's files.
        properties.put("dataDir", idle.getTxnLogFactory().getSnapDir().getParent() + "/served");
        properties.put("tickTime", Integer.toString(idle.getTickTime()));
        properties.put("maxClientCnxns", Integer.toString(perHost));
        process = new ServerProcess(properties);
        process.awaitServing();
    }

    @Override
    public void shutdown() {
        if (process != null) {
            process.close();
        }
    }

    @Override
    public int getLocalPort() {
        return address.getPort();
    }

    @Override
    public InetSocketAddress getLocalAddress() {
        return address;
    }

    @Override
    public int getMaxClientCnxnsPerHost() {
        return perHost;
    }

    @Override
    public void setMaxClientCnxnsPerHost(int max) {
        perHost = max;
    }

    @Override
    public int getSocketListenBacklog() {
        return -1;
    }

    @Override
    public Iterable<ServerCnxn> getConnections() {
        return List.of();
    }

    @Override
    public Iterable<Map<String, Object>> getAllConnectionInfo(boolean isBrief) {
        return List.of();
    }

    @Override
    public void reconfigure(InetSocketAddress wanted) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void closeAll(ServerCnxn.DisconnectReason reason) {
        throw new UnsupportedOperationException();
    }

    @Override
    public void resetAllConnectionStats() {}

    @Override
    public void start() {}

    @Override
    public void join() {}
}
