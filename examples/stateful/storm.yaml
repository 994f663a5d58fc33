# Apache Storm: a ZooKeeper ensemble, one Nimbus and two supervisors with two workers each. It needs
# Java 17, bash, Storm 2.8 and ZooKeeper 3.9 on the agents. Storm listens on all of an agent's
# addresses without authentication, and runs any topology that it receives, so use a trusted network.
#
#   quorate stateful apply examples/stateful/storm.yaml
#   quorate stateful status storm/nimbus
#   storm jar -c 'nimbus.seeds=["HOST"]' -c nimbus.thrift.port=PORT topology.jar MAIN_CLASS
- id: /storm/zookeeper
  instances: 3
  startOrder: parallel  # No server is ready before a majority runs.
  restartOnMemberChange: true
  constraints: [[hostname, UNIQUE]]
  cpus: 0.1
  mem: 256
  resourceLimits: {cpus: unlimited}
  env:
    ZOOKEEPER_HOME: /opt/zookeeper
    JAVA_OPTS: -Xmx96m
  portDefinitions: [{name: client}, {name: peer}, {name: election}]
  container:
    volumes:
      - {containerPath: data, persistent: {size: 512}}
  cmd: |
    set -e
    [ -d "$ZOOKEEPER_HOME/lib" ] || { echo "ZooKeeper is not installed in $ZOOKEEPER_HOME on $HOST. Set ZOOKEEPER_HOME in the definition." >&2; exit 1; }
    echo $((MEMBER_INDEX + 1)) > data/myid
    cat > zoo.cfg <<END
    dataDir=$PWD/data
    clientPortAddress=$HOST
    clientPort=$PORT_CLIENT
    tickTime=2000
    initLimit=30
    syncLimit=10
    autopurge.purgeInterval=1
    admin.enableServer=false
    END
    for id in $(seq "$MEMBER_COUNT"); do
      election=$(echo "$MEMBERS_ELECTION" | cut -d, -f"$id")
      echo "server.$id=$(echo "$MEMBERS_PEER" | cut -d, -f"$id"):${election##*:}" >> zoo.cfg
    done
    cat > logback.xml <<END
    <configuration>
      <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
        <encoder><pattern>%d %p %c{0}: %m%n</pattern></encoder>
      </appender>
      <root level="INFO"><appender-ref ref="out"/></root>
    </configuration>
    END
    exec java $JAVA_OPTS -cp "$ZOOKEEPER_HOME/lib/*" -Dlogback.configurationFile=logback.xml \
      -Dzookeeper.preAllocSize=4096 org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg
  healthChecks:
    # A server reports its mode only while it is a part of a quorum.
    - protocol: COMMAND
      intervalSeconds: 2
      maxConsecutiveFailures: 0
      command:
        value: |
          bash -c 'exec 3<> "/dev/tcp/$HOST/$PORT_CLIENT" && printf srvr >&3 && grep -q ^Mode: <&3'

- id: /storm/nimbus
  startOrder: ordered
  dependencies: [zookeeper]
  instances: 1  # Storm needs the same port on every Nimbus. For several, give `thrift` a fixed port.
  restartOnMemberChange: true
  cpus: 0.1
  mem: 768
  resourceLimits: {cpus: unlimited}
  env: &settings
    STORM_HOME: /opt/storm
    JAVA_OPTS: -Xmx256m  # for the daemons and the workers
    SETTINGS: ""  # More lines for storm.yaml.
  portDefinitions: [{name: thrift}]
  container: &volume
    volumes:
      - {containerPath: data, persistent: {size: 1024}}
  healthChecks: &listening
    - protocol: COMMAND
      intervalSeconds: 2
      maxConsecutiveFailures: 0
      command:
        value: |
          bash -c ': < "/dev/tcp/$HOST/$PORT_THRIFT"'
  cmd: &start |
    set -e
    [ -d "$STORM_HOME/lib" ] || { echo "Storm is not installed in $STORM_HOME on $HOST. Set STORM_HOME in the definition." >&2; exit 1; }
    nimbus=${NIMBUS_MEMBERS_THRIFT:-$MEMBERS_THRIFT}
    mkdir -p conf logs
    # Storm appends its one ZooKeeper port to each entry, so one entry holds the whole list.
    cat > conf/storm.yaml <<END
    storm.zookeeper.servers: ["${ZOOKEEPER_MEMBERS_CLIENT%:*}"]
    storm.zookeeper.port: ${ZOOKEEPER_MEMBERS_CLIENT##*:}
    nimbus.seeds: [${NIMBUS_MEMBER_HOSTS:-$MEMBER_HOSTS}]
    nimbus.thrift.port: ${nimbus##*:}
    storm.local.hostname: "$HOST"
    storm.local.dir: "$PWD/data"
    storm.log.dir: "$PWD/logs"
    storm.log4j2.conf.dir: "$PWD/conf"
    storm.metricstore.rocksdb.location: "$PWD/data/metrics"
    worker.childopts: "$JAVA_OPTS"
    topology.worker.logwriter.childopts: "$JAVA_OPTS -Xmx32m"
    $SETTINGS
    END
    daemon=org.apache.storm.daemon.nimbus.Nimbus
    if [ -n "$PORT_WORKER1" ]; then
      daemon=org.apache.storm.daemon.supervisor.Supervisor
      echo "supervisor.thrift.port: $PORT_THRIFT" >> conf/storm.yaml
      echo "supervisor.slots.ports: [$PORT_WORKER1, $PORT_WORKER2]" >> conf/storm.yaml
    fi
    logging() {
      echo "<Configuration><Appenders><$1 name='out' $2><PatternLayout pattern='%d %p %c{1}: %m%n'/></$1></Appenders>"
      echo "<Loggers><Root level='info'><AppenderRef ref='out'/></Root></Loggers></Configuration>"
    }
    logging Console "" > conf/daemon.xml
    logging File "fileName='$PWD/logs/worker-\${sys:worker.port}.log'" > conf/worker.xml
    export STORM_CONF_DIR=$PWD/conf
    exec java $JAVA_OPTS -cp "$PWD/conf:$STORM_HOME/lib/*" -Dstorm.home="$STORM_HOME" \
      -Dstorm.log.dir="$PWD/logs" -Dlog4j.configurationFile=conf/daemon.xml $daemon

- id: /storm/supervisor
  dependencies: [zookeeper, nimbus]
  instances: 2
  startOrder: parallel
  restartOnMemberChange: true
  constraints: [[hostname, UNIQUE]]
  cpus: 0.25
  mem: 1536  # The workers run inside the supervisor's task.
  resourceLimits: {cpus: unlimited}
  env: *settings
  portDefinitions: [{name: thrift}, {name: worker1}, {name: worker2}]
  container: *volume
  healthChecks: *listening
  cmd: *start
