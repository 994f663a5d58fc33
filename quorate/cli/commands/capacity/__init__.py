"""`quorate capacity`: answers to the questions of capacity planning."""
