"""The Mesos release that the gateways report."""

MESOS_VERSION = "1.11.0"  # Clients parse it as numbers and choose features by it.
VERSION_INFO = {
    "version": MESOS_VERSION,
    "build_date": "1970-01-01 00:00:00",
    "build_time": 0.0,
    "build_user": "quorate",
}
