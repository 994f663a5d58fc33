"""Entry point of the `quorate run` process."""

from schedulers.run.main import main

main()
