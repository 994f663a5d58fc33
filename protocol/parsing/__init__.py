"""One parser for each kind of value and file. docs/reference/values.md lists the spellings."""
