"""Tables, JSON, times and progress bars for the command line."""
