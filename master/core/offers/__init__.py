"""Offer lifecycle (accept, decline, rescind), shared offers and transactions."""
