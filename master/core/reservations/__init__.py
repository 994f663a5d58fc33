"""Reservations, bookings, persistent volumes and operation statuses."""
