"""The JSON routes behind the pages of the console."""
