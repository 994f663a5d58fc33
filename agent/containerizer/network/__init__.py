"""Bridge networking for containers: private addresses behind NAT, and published host ports.

Only the agent process imports this package. It loads pyroute2, which costs 30 MB, only when the
first container needs a network of its own.
"""
