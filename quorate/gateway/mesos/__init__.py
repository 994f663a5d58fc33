"""The HTTP APIs of Apache Mesos, which the gateways of masters and agents serve."""
