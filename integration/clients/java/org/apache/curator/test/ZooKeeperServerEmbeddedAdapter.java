package org.apache.curator.test;

import java.util.Properties;
import org.apache.zookeeper.server.quorum.QuorumPeerConfig;
import zkbridge.suites.ServerProcess;

/** Replaces Curator's in-process ZooKeeper, so that TestingServer and TestingCluster start a server process. */
public class ZooKeeperServerEmbeddedAdapter implements ZooKeeperMainFace {
    private volatile ServerProcess server;
    private volatile int port;

    @Override
    public void start(QuorumPeerConfigBuilder configBuilder) {
        try {
            Properties properties = configBuilder.buildProperties();
            properties.put("admin.enableServer", "false");
            properties.put("4lw.commands.whitelist", "*");
            // A test sets this property for an in-process server.
            properties.put("reconfigEnabled", Boolean.toString(QuorumPeerConfig.isReconfigEnabled()));
            if (properties.getProperty("clientPort").equals("0")) {
                properties.put("clientPort", Integer.toString(ServerProcess.freePort()));
            }
            port = Integer.parseInt(properties.getProperty("clientPort"));
            server = new ServerProcess(properties);
            // A member waits for the others, which are started after it.
            if (properties.stringPropertyNames().stream().noneMatch(key -> key.startsWith("server."))) {
                server.awaitServing();
            }
        } catch (Exception error) {
            throw new FailedServerStartException(error);
        }
    }

    @Override
    public int getClientPort() {
        return port;
    }

    @Override
    public void kill() {
        if (server != null) {
            server.kill();
        }
    }

    @Override
    public void close() {
        if (server != null) {
            server.close();
        }
    }
}
