"""Empty package, kept so that imports written against release 0.1.0 succeed."""
