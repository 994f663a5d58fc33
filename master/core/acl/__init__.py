"""Access control: principals, rules, join tokens, the audit trail and the authorization check."""
