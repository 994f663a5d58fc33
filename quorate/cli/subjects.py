"""The kinds of objects that the command line can list."""

# For each kind of object: its noun, and the options of its `list` verb.
SUBJECTS = {
    "tasks": ("task", "all state framework agent role name label"),
    "frameworks": ("framework", "all state role name label"),
    "agents": ("agent", "state name attribute"),
    "masters": ("master", "state"),
    "offers": ("offer", "framework agent role"),
    "operations": ("operation", "state framework agent"),
    "roles": ("role", "role"),
    "quotas": ("quota", "role"),
    "policies": ("policy", "role"),
    "reservations": ("reservation", "state agent role name label"),
    "bookings": ("booking", "state role name label"),
    "volumes": ("volume", "state agent role name"),
    "windows": ("maintenance window", "state agent name"),
}
