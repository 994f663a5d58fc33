"""The shim that runs in a Mesos executor's container and serves the executor API to it."""
