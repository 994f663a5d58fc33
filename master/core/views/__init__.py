"""Read-only views of the state: listings, totals and explanations."""
