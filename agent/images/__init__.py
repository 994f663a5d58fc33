"""Container images: references, registries, pulling, and a store of shared layers."""
