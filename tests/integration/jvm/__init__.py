"""The JVM driver with real Mesos jars on a real cluster."""
