"""Schema comments become the docstrings of the generated classes."""

import ast
import inspect

from protocol.codegen.schema_comments import read_docstrings
from protocol.messages.values import TaskDescription

SCHEMA = r"""
# The file's header belongs to no struct.

struct Plain { value @0 :Text; }
# Above the struct,
struct Job {   # and beside it.
  # Above a field.
  jobId @0 :Text;
  firstNs @1 :Int64; lastNs @2 :Int64;   # `lastNs` follows `Plain`.
  other @3 :Text;
}
enum Mode { off @0; on @1; }   # Matches \d or "x"
"""


def test_comments_attach_to_their_struct_or_field():
    docstrings = {
        name: inspect.cleandoc(ast.literal_eval(literal.strip())).strip()
        for name, literal in read_docstrings(SCHEMA).items()
    }
    assert docstrings == {
        "Job": "Above the struct, and beside it.\n\n"
        "- `job_id`: Above a field.\n"
        "- `last_ns` follows `Plain`.",
        "Mode": r'Matches \d or "x"',
    }


def test_generated_class_documents_its_fields():
    assert "- `kill_grace_ns`: The time between" in TaskDescription.__doc__
