"""The standalone log (`quorate rlog`): the key-value store without a cluster manager."""
