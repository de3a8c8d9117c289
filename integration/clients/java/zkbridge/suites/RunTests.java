package zkbridge.suites;

import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.io.PrintStream;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs the JUnit classes listed in a file, one per line. `-Class.method` excludes a test, and `+Class.method` runs only
 * that test of its class. Prints `pass|fail|skip MILLISECONDS NAME` for each test, and a failure's indented stack.
 */
public final class RunTests implements TestExecutionListener {
    private final PrintStream out;
    private final Map<String, Long> begun = new HashMap<>();

    private RunTests(PrintStream out) {
        this.out = out;
    }

    public static void main(String[] arguments) throws Exception {
        PrintStream out = System.out;
        // The tests' own output goes to the log.
        System.setOut(System.err);
        Set<String> left = new HashSet<>();
        Set<String> alone = new HashSet<>();
        Set<String> classes = new HashSet<>();
        LauncherDiscoveryRequestBuilder builder = LauncherDiscoveryRequestBuilder.request();
        for (String line : Files.readAllLines(Path.of(arguments[0]))) {
            if (line.startsWith("-")) {
                left.add(line.substring(1));
            } else if (line.startsWith("+")) {
                alone.add(line.substring(1));
                classes.add(line.substring(1, line.lastIndexOf('.')));
            } else {
                builder.selectors(selectClass(line));
            }
        }
        PostDiscoveryFilter filter = test -> {
            if (!(test.getSource().orElse(null) instanceof MethodSource)) {
                return FilterResult.included("a class");
            }
            MethodSource source = (MethodSource) test.getSource().get();
            String type = source.getClassName().substring(source.getClassName().lastIndexOf('.') + 1);
            String name = type + "." + source.getMethodName();
            return FilterResult.includedIf(!left.contains(name) && (!classes.contains(type) || alone.contains(name)));
        };
        LauncherDiscoveryRequest request = builder.filters(filter)
                .configurationParameter("junit.jupiter.execution.timeout.default", arguments[1] + " s")
                .build();
        Launcher launcher = LauncherFactory.create();
        launcher.registerTestExecutionListeners(new RunTests(out));
        launcher.execute(request);
        // Some tests leave threads behind.
        System.exit(0);
    }

    private static String name(TestIdentifier test) {
        if (test.getSource().orElse(null) instanceof MethodSource) {
            MethodSource source = (MethodSource) test.getSource().get();
            String type = source.getClassName().substring(source.getClassName().lastIndexOf('.') + 1);
            String method = source.getMethodName();
            // A parameterized test is identified by its invocation number.
            return type + "." + method + (test.getDisplayName().startsWith("[") ? test.getDisplayName() : "");
        }
        return test.getDisplayName();
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        begun.put(test.getUniqueId(), System.currentTimeMillis());
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        out.println("skip 0 " + name(test));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        if (!ProcessFactory.class.getName().equals(System.getProperty(ServerProcess.FACTORY))) {
            // Later tests would use the in-process ZooKeeper and prove nothing about the server under test.
            System.setProperty(ServerProcess.FACTORY, ProcessFactory.class.getName());
            result = TestExecutionResult.failed(new AssertionError("the test has changed " + ServerProcess.FACTORY));
        }
        boolean isGood = result.getStatus() == TestExecutionResult.Status.SUCCESSFUL;
        if (isGood && !test.isTest()) {
            return;
        }
        String status = isGood ? "pass" : result.getStatus() == TestExecutionResult.Status.ABORTED ? "skip" : "fail";
        long duration = System.currentTimeMillis() - begun.get(test.getUniqueId());
        out.println(status + " " + duration + " " + name(test));
        result.getThrowable().ifPresent(error -> {
            StringWriter stack = new StringWriter();
            error.printStackTrace(new PrintWriter(stack, true));
            List.of(stack.toString().split("\n")).forEach(line -> out.println("    " + line));
        });
        out.flush();
    }
}
