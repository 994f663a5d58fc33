"""Marathon's JSON definitions of apps, pods and groups: schemas, decoding and defaults."""
