"""Benchmarks of capacity planning."""
