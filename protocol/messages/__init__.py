"""Message classes without any I/O, with one generated module per schema."""
