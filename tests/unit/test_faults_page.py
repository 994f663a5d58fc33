"""The tests and scripts named in the fault table exist."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PROOF = re.compile(r"`(tests/[\w/]+\.(?:py|txt))(?:::(\w+))?`")


def test_every_proof_that_is_named_exists() -> None:
    proofs = PROOF.findall((ROOT / "tests/faults/README.md").read_text())
    assert len(proofs) > 20
    missing = [
        (path, name)
        for path, name in proofs
        if not (ROOT / path).exists() or f"def {name}" not in (ROOT / path).read_text() + "def "
    ]
    assert missing == []
