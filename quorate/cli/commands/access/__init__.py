"""Commands for principals, access rules, join tokens, the audit trail and stored contexts."""
