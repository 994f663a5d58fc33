"""The scheduler for scheduled and dependent jobs, which serves the API of Chronos."""
