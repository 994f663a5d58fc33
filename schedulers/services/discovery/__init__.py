"""Service discovery: the endpoints as JSON, as DNS records and as an HAProxy configuration."""
