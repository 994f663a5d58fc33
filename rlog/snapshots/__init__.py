"""Take snapshots of a changing state, and transfer them to followers."""
