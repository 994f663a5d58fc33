# HDFS: one NameNode and two DataNodes, each on a persistent volume. It needs Java and Hadoop 3.3 or
# later on the agents.
#
#   quorate service apply examples/services/hdfs.yaml
#   hadoop fs -ls hdfs://127.0.0.1:31190/
#
# The values below suit `quorate dev`. On a real cluster, choose the NameNode's agent with a constraint,
# and put its address into NAMENODE. `quorate service remove /hdfs` deletes the volumes and all files.
id: /hdfs
apps:
  - id: namenode
    cpus: 0.1
    mem: 512
    resourceLimits: &burst {cpus: unlimited}
    env: &settings
      HADOOP_HOME: /opt/hadoop
      NAMENODE: 127.0.0.1:31190
      JAVA_OPTS: -XX:MaxRAMPercentage=50
    # constraints: [[hostname, IS, node1]]
    requirePorts: true
    portDefinitions:
      - {name: rpc, port: 31190}
      - {name: http, port: 31191}
    container:
      volumes:
        - {containerPath: data, persistent: {size: 512}}
    healthChecks: &alive
      - {protocol: TCP, portIndex: 0, intervalSeconds: 2, gracePeriodSeconds: 600, maxConsecutiveFailures: 30}
    taskKillGracePeriodSeconds: 30
    cmd: &start |
      set -e
      share=$HADOOP_HOME/share/hadoop
      java=${JAVA_HOME:+$JAVA_HOME/bin/}java
      fail() { echo "$1" >&2; exit 1; }
      [ -d "$share/hdfs" ] || fail "Hadoop is not installed in $HADOOP_HOME on $HOST. Set HADOOP_HOME in the definition."
      command -v "$java" > /dev/null || fail "$java is not installed on $HOST. Install Java, or set JAVA_HOME in the definition."

      property() { echo "<property><name>$1</name><value>$2</value></property>"; }
      mkdir -p conf
      cat > conf/core-site.xml <<END
      <configuration>$(property fs.defaultFS "hdfs://$NAMENODE")</configuration>
      END
      cat > conf/hdfs-site.xml <<END
      <configuration>
      $(property dfs.namenode.name.dir "file://$PWD/data/name")
      $(property dfs.namenode.rpc-bind-host "$HOST")
      $(property dfs.namenode.http-address "$HOST:$PORT_HTTP")
      $(property dfs.namenode.datanode.registration.ip-hostname-check false)
      $(property dfs.datanode.data.dir "file://$PWD/data/blocks")
      $(property dfs.datanode.hostname "$HOST")
      $(property dfs.datanode.address "$HOST:${PORT_DATA:-0}")
      $(property dfs.datanode.ipc.address "$HOST:$PORT_RPC")
      $(property dfs.datanode.http.address "$HOST:$PORT_HTTP")
      $(property dfs.permissions.enabled false)
      </configuration>
      END
      cat > conf/log4j.properties <<END
      log4j.rootLogger=INFO,out
      log4j.appender.out=org.apache.log4j.ConsoleAppender
      log4j.appender.out.layout=org.apache.log4j.PatternLayout
      log4j.appender.out.layout.ConversionPattern=%d %p %c{1}: %m%n
      END
      export CLASSPATH="$PWD/conf:$share/common/*:$share/common/lib/*:$share/hdfs:$share/hdfs/*:$share/hdfs/lib/*"
      server=org.apache.hadoop.hdfs.server

      if [ -n "$PORT_DATA" ]; then
        exec "$java" $JAVA_OPTS $server.datanode.DataNode
      fi
      if [ ! -d data/name ]; then
        rm -rf data/new  # An interrupted first start must not leave half a file system.
        "$java" $JAVA_OPTS $server.namenode.NameNode -D "dfs.namenode.name.dir=file://$PWD/data/new" -format -nonInteractive
        mv data/new data/name
      fi
      exec "$java" $JAVA_OPTS $server.namenode.NameNode

  - id: datanode
    instances: 2
    cpus: 0.1
    mem: 512
    resourceLimits: *burst
    env: *settings
    constraints: [[hostname, UNIQUE]]
    portDefinitions:
      - {name: rpc, port: 0}
      - {name: http, port: 0}
      - {name: data, port: 0}
    container:
      volumes:
        - {containerPath: data, persistent: {size: 2048}}
    healthChecks: *alive
    taskKillGracePeriodSeconds: 30
    cmd: *start
