"""The generator of message classes and codecs from Cap'n Proto schemas."""
