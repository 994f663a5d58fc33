"""Sharing between roles: weights, quotas, preemption and revocable resources."""
