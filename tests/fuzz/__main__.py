"""Fuzz one parser with atheris: `python -m tests.fuzz TARGET DIRECTORY [libFuzzer flags]`.

The directory holds the corpus, and receives any input that fails.
"""

import sys
from pathlib import Path

import atheris


def main():
    with atheris.instrument_imports(
        include=["protocol", "tests.fuzz"], enable_loader_override=False
    ):
        from tests.fuzz.targets import SAMPLES, TARGETS

    if len(sys.argv) < 3 or sys.argv[1] not in TARGETS:
        sys.exit(f"{__doc__}\nTargets: {', '.join(TARGETS)}")
    target, corpus = TARGETS[sys.argv[1]], Path(sys.argv[2])
    corpus.mkdir(parents=True, exist_ok=True)
    for number, sample in enumerate(SAMPLES[target]()):
        (corpus / f"sample-{number}").write_bytes(sample)
    flags = [f"-artifact_prefix={corpus}/", "-max_len=5000", "-timeout=30", *sys.argv[3:]]
    atheris.Setup([sys.argv[0], str(corpus), *flags], target)
    atheris.Fuzz()


if __name__ == "__main__":
    main()
