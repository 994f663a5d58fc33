"""Offer allocation: the pass, resource requests, eligibility and policies."""
