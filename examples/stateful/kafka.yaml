# Apache Kafka in KRaft mode: three brokers, which are also the controllers. It needs Java, bash and
# Kafka 3.9 on the agents. The listeners have no authentication.
#
#   quorate stateful apply examples/stateful/kafka.yaml
#   quorate stateful status kafka
#   quorate stateful run kafka topics --member 0 -- --create --topic events
#   quorate stateful run kafka rebalance --member 0
#
# Members from number 3 on are only brokers. `quorate stateful remove kafka` deletes all messages.
id: /kafka
instances: 3
startOrder: parallel  # No broker is ready before a majority of the controllers runs.
restartOnMemberChange: true  # The controllers' addresses are a part of the configuration.
constraints: [[hostname, UNIQUE]]
cpus: 0.25
mem: 1024
resourceLimits: {cpus: unlimited}
env:
  KAFKA_HOME: /opt/kafka
  CLUSTER_ID: cXVvcmF0ZS1leGFtcGxlMQ  # `kafka-storage.sh random-uuid` makes another one.
  JAVA_OPTS: -Xmx384m
  SETTINGS: ""  # More lines for server.properties.
portDefinitions:
  - {name: client}
  - {name: controller}
container:
  volumes:
    - {containerPath: data, persistent: {size: 2048}}
taskKillGracePeriodSeconds: 120

cmd: |
  set -e
  [ -d "$KAFKA_HOME/libs" ] || { echo "Kafka is not installed in $KAFKA_HOME on $HOST. Set KAFKA_HOME in the definition." >&2; exit 1; }
  voters=$(echo "$MEMBERS_CONTROLLER" | tr , '\n' | awk 'NR <= 3 { print NR - 1 "@" $0 }' | paste -sd,)
  roles=broker listeners=PLAINTEXT://$HOST:$PORT_CLIENT
  if [ "$MEMBER_INDEX" -lt 3 ]; then
    roles=broker,controller listeners=$listeners,CONTROLLER://$HOST:$PORT_CONTROLLER
  fi
  cat > server.properties <<END
  node.id=$MEMBER_INDEX
  process.roles=$roles
  listeners=$listeners
  controller.listener.names=CONTROLLER
  controller.quorum.voters=$voters
  log.dirs=$PWD/data/logs
  num.partitions=3
  default.replication.factor=3
  min.insync.replicas=2
  log.cleaner.dedupe.buffer.size=16777216
  $SETTINGS
  END
  cat > log4j.properties <<END
  log4j.rootLogger=INFO,out
  log4j.appender.out=org.apache.log4j.ConsoleAppender
  log4j.appender.out.layout=org.apache.log4j.PatternLayout
  log4j.appender.out.layout.ConversionPattern=%d %p %c{1}: %m%n
  END
  export CLASSPATH="$KAFKA_HOME/libs/*"
  [ -e data/logs/meta.properties ] || java $JAVA_OPTS kafka.tools.StorageTool format -t "$CLUSTER_ID" -c server.properties
  exec java $JAVA_OPTS -Dlog4j.configuration=file:log4j.properties kafka.Kafka server.properties

healthChecks:
  # A broker is ready once it has rejoined the in-sync replicas of all its partitions.
  - protocol: COMMAND
    intervalSeconds: 2
    timeoutSeconds: 120
    maxConsecutiveFailures: 0
    command:
      value: |
        set -e
        bash -c ': < "/dev/tcp/$HOST/$PORT_CLIENT"'
        [ ! -e in-sync ] || exit 0
        java $JAVA_OPTS -cp "$KAFKA_HOME/libs/*" org.apache.kafka.tools.TopicCommand \
          --bootstrap-server "$HOST:$PORT_CLIENT" --describe --under-replicated-partitions > lagging
        own="([0-9]+,)*$MEMBER_INDEX\b"
        if grep -E "Replicas: $own" lagging | grep -Ev "Isr: $own"; then exit 1; fi
        touch in-sync

commands:
  - name: topics
    mem: 512
    cmd: |
      exec java $JAVA_OPTS -cp "$KAFKA_HOME/libs/*" org.apache.kafka.tools.TopicCommand \
        --bootstrap-server "$MEMBERS_CLIENT" "$@"
  - name: rebalance  # Give the leadership of each partition back to its preferred broker.
    mem: 512
    cmd: |
      exec java $JAVA_OPTS -cp "$KAFKA_HOME/libs/*" org.apache.kafka.tools.LeaderElectionCommand \
        --bootstrap-server "$MEMBERS_CLIENT" --election-type preferred --all-topic-partitions
