"""The commands of the shipped frameworks, and the code that they share."""
