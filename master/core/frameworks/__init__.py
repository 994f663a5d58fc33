"""Framework lifecycle, roles, offer filters and call deduplication."""
