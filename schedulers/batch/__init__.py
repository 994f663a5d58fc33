"""Batch queues: jobs and job arrays, with fair sharing between users."""
