"""Pure translation between native values and Mesos' v1 messages in their JSON form.

A `read_*` function returns a native value and raises ValueError for invalid input. A `write_*`
function returns a Mesos message.
"""
