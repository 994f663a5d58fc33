"""The endpoints that Mesos masters served before the v1 API, such as `/state`."""
