#!/bin/sh
# Starts ZooKeeper configured by ZOO_* variables, or runs the given command instead.
set -ef
[ "$#" -eq 0 ] || exec "$@"

# Columns: zoo.cfg key, its variable after "ZOO_", default. A key that gets no value is left out.
SETTINGS='
dataDir                    DATA_DIR                   /data
dataLogDir                 DATA_LOG_DIR               /datalog
tickTime                   TICK_TIME                  2000
initLimit                  INIT_LIMIT                 5
syncLimit                  SYNC_LIMIT                 2
autopurge.snapRetainCount  AUTOPURGE_SNAPRETAINCOUNT  3
autopurge.purgeInterval    AUTOPURGE_PURGEINTERVAL    0
maxClientCnxns             MAX_CLIENT_CNXNS           60
standaloneEnabled          STANDALONE_ENABLED         true
admin.enableServer         ADMINSERVER_ENABLED        true
4lw.commands.whitelist     4LW_COMMANDS_WHITELIST'

render_config() {
    printf '%s\n' "$SETTINGS" | awk 'NF {
        value = ENVIRON["ZOO_" $2]
        if (value == "") value = $3
        if (value != "") print $1 "=" value
    }'
    # Each word of these two variables is a complete line.
    # shellcheck disable=SC2086
    printf '%s\n' $ZOO_CFG_EXTRA ${ZOO_SERVERS:-server.1=localhost:2888:3888;2181}
}

# provide FILE COMMAND...: the command's output becomes the file, unless a mount or an earlier start supplied it.
provide() {
    file=$1
    shift
    [ -f "$file" ] || "$@" > "$file"
}

provide /conf/zoo.cfg render_config
provide /data/myid echo "${ZOO_MY_ID:-1}"
# shellcheck disable=SC2086
exec java -Xmx500m -Dlog4j.configuration=file:/opt/zookeeper/log4j.properties $JVMFLAGS \
    -cp '/opt/zookeeper/lib/*' org.apache.zookeeper.server.quorum.QuorumPeerMain /conf/zoo.cfg
