"""Commands for quotas, offer policies, reservations, bookings and volumes."""
