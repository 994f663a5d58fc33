# YARN on the HDFS of examples/services/hdfs.yaml. It needs Java and Hadoop 3.3 or later on the agents.
#
#   quorate elastic create examples/elastic/yarn.yaml
#   quorate elastic config yarn conf
#   hadoop --config conf jar hadoop-mapreduce-examples-*.jar wordcount /input /output
#
# The sizes are small enough for `quorate dev`. No NodeManager runs until a job is submitted.
name: yarn
kind: yarn
home: /opt/hadoop
profiles:
  small: {cpus: 0.25, mem: 768MiB}
  large: {cpus: 4, mem: 8GiB}
scaling:
  profile: small
  max_profile: large
settings:
  filesystem: hdfs://127.0.0.1:31190
  vcores_per_cpu: 4
  resource_manager: {cpus: 0.1, mem: 512MiB}
  node_manager: {cpus: 0.1, mem: 512MiB}
  job_history: {cpus: 0.1, mem: 512MiB}
  properties:
    dfs.replication: 2
    yarn.app.mapreduce.am.resource.mb: 768
    yarn.app.mapreduce.am.command-opts: -Xmx400m
    mapreduce.map.memory.mb: 512
    mapreduce.reduce.memory.mb: 512
