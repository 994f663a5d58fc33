"""Write the reference pages: `python -m quorate.reference [--check]`."""

import argparse
import sys
from pathlib import Path

from quorate.reference import cli, metrics, python_api, refusals, settings

DIRECTORY = Path(__file__).parents[2] / "docs" / "reference"
PAGES = {
    "cli.md": cli.render,
    "metrics.md": metrics.render,
    "python-api.md": python_api.render,
    "refusals.md": refusals.render,
    "settings.md": settings.render,
}
HEADER = "<!-- Generated from the code by `make generate`. Do not edit. -->"


def main() -> None:
    """Write the pages, or with `--check` fail if one is out of date."""
    parser = argparse.ArgumentParser(prog="python -m quorate.reference", description=__doc__)
    parser.add_argument("--check", action="store_true", help="Compare instead of writing.")
    is_check = parser.parse_args().check
    for name, render in PAGES.items():
        path, text = DIRECTORY / name, "\n\n".join([HEADER, *filter(None, render())]) + "\n"
        if not is_check:
            path.write_text(text, encoding="utf-8")
        elif not path.is_file() or path.read_text(encoding="utf-8") != text:
            sys.exit(f"docs/reference/{name} is out of date; run `make generate`")


if __name__ == "__main__":
    main()
