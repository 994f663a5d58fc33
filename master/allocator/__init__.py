"""The allocator: pure code that decides which framework is offered which resources next."""
