"""The files and folders that users upload for their tasks, stored by role and digest."""
