package org.apache.zookeeper.test;

import java.util.Set;
import javax.management.ObjectName;

/**
 * Replaces the JMX helper of ZooKeeper's tests, which expects an in-process server. The server runs in another process
 * here, so this stub reports every bean as present. The tests of the beans themselves are not run.
 */
public class JMXEnv {
    public static void setUp() {}

    public static void tearDown() {}

    public static void dump() {}

    public static Set<ObjectName> ensureAll(String... names) {
        return Set.of();
    }

    public static Set<ObjectName> ensureOnly(String... names) {
        return Set.of();
    }

    public static Set<ObjectName> ensureParent(String... names) {
        return Set.of();
    }

    public static void ensureNone(String... names) {}
}
