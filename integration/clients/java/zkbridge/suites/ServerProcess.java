package zkbridge.suites;

import java.io.Closeable;
import java.io.IOException;
import java.io.Writer;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/** A server process, started by the replacement for zkServer.sh that the system property `suites.script` names. */
public final class ServerProcess implements Closeable {
    static final String FACTORY = "zookeeper.serverCnxnFactory";
    private static final long TIMEOUT_MS = 180_000;
    private final Process process;
    private final int port;

    /** Writes the properties as a zoo.cfg into their dataDir, and starts the server on it. */
    public ServerProcess(Properties properties) throws IOException {
        port = Integer.parseInt(properties.getProperty("clientPort"));
        Path folder = Files.createDirectories(Path.of(properties.getProperty("dataDir")));
        Path config = folder.resolve("zoo.cfg");
        try (Writer writer = Files.newBufferedWriter(config)) {
            for (String key : properties.stringPropertyNames()) {
                writer.write(key + "=" + properties.getProperty(key) + "\n");
            }
        }
        Path log = folder.resolve("server.log");
        ProcessBuilder builder =
                new ProcessBuilder(System.getProperty("suites.script"), "start-foreground", config.toString());
        builder.environment().put("SERVER_JVMFLAGS", serverFlags());
        process = builder.redirectErrorStream(true)
                .redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile()))
                .start();
    }

    /** Returns the system properties that a test has set for an in-process server. */
    private static String serverFlags() {
        Properties set = System.getProperties();
        return set.stringPropertyNames().stream()
                .filter(key -> key.matches("(zookeeper|znode|readonlymode)[.].*") && !key.equals(FACTORY))
                .map(key -> "-D" + key + "=" + set.getProperty(key))
                .collect(Collectors.joining(" "));
    }

    /** Returns a free port outside the system's ephemeral port range. */
    public static int freePort() {
        while (true) {
            int port = ThreadLocalRandom.current().nextInt(12_000, 30_000);
            try (ServerSocket probe = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
                return probe.getLocalPort();
            } catch (IOException taken) {
                continue;
            }
        }
    }

    /** Waits until the server reports its mode. */
    public void awaitServing() throws IOException {
        long end = System.currentTimeMillis() + TIMEOUT_MS;
        while (!isServing()) {
            if (!process.isAlive() || System.currentTimeMillis() > end) {
                kill();
                throw new IOException("the server at port " + port + " does not serve");
            }
            pause();
        }
    }

    private boolean isServing() {
        try (Socket socket = new Socket()) {
            socket.connect(new InetSocketAddress(InetAddress.getLoopbackAddress(), port), 5_000);
            socket.setSoTimeout(5_000);
            socket.getOutputStream().write("srvr".getBytes(StandardCharsets.US_ASCII));
            return new String(socket.getInputStream().readAllBytes(), StandardCharsets.UTF_8).contains("Mode: ");
        } catch (IOException notYet) {
            return false;
        }
    }

    private static void pause() {
        try {
            Thread.sleep(20);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException(interrupted);
        }
    }

    /** Sends SIGKILL and waits for the exit. */
    public void kill() {
        process.destroyForcibly();
        awaitEnd();
    }

    /** Sends SIGTERM and waits for the exit. */
    @Override
    public void close() {
        process.destroy();
        awaitEnd();
    }

    /** Waits until the process has exited and its port is closed. The Stage's relay releases a port a moment later. */
    private void awaitEnd() {
        boolean wasInterrupted = Thread.interrupted();
        try {
            if (!process.waitFor(TIMEOUT_MS, TimeUnit.MILLISECONDS)) {
                process.destroyForcibly();
            }
            while (isListening()) {
                Thread.sleep(10);
            }
        } catch (InterruptedException interrupted) {
            wasInterrupted = true;
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean isListening() {
        try (Socket socket = new Socket(InetAddress.getLoopbackAddress(), port)) {
            return true;
        } catch (IOException refused) {
            return false;
        }
    }
}
