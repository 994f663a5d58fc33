"""Cap'n Proto encoders and decoders, with one generated module per schema."""
