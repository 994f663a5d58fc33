"""The protocol page speaks of every message that links carry."""

import pytest

from protocol.codecs import loader
from protocol.codegen.reflection import Declaration
from tests.unit.protocol.codecs.strategies import ROOTS

PAGE = (loader.ROOT / "docs" / "reference" / "protocol.md").read_text()
DOCUMENTED = {"AgentMessage", "FrameworkMessage", "OperatorMessage", "RaftMessage"}


@pytest.mark.parametrize(
    "root", [node for node in ROOTS if node.name in DOCUMENTED], ids=lambda node: node.name
)
def test_page_names_every_message(root: Declaration) -> None:
    assert [arm.wire_name for arm in root.arms if f"`{arm.wire_name}`" not in PAGE] == []
