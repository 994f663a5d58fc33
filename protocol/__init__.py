"""The wire protocol: schemas, messages, transport, and the rules that all components share."""
