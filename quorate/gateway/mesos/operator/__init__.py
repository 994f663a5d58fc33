"""The v1 operator API of a master, at `POST /api/v1`."""
