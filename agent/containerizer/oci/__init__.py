"""Containers that an OCI runtime such as runc or crun creates, under Quorate's supervisors."""
