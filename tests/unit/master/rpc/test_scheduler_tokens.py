"""A token names one user to one scheduler for a limited time."""

from hypothesis import given, settings
from hypothesis import strategies as st

from master.rpc.scheduler_tokens import TTL_NS, SchedulerTokens


def test_a_token_works_only_for_its_scheduler_its_master_and_its_lifetime():
    tokens = SchedulerTokens()
    token = tokens.issue("build/host@REALM:é", "scheduler", 0)
    assert tokens.verify(token, "scheduler", TTL_NS - 1) == "build/host@REALM:é"
    assert tokens.verify(token, "scheduler", TTL_NS) is None
    assert tokens.verify(token, "data-team", 0) is None
    assert tokens.verify(token, "trusted", 0, may_check=True) == "build/host@REALM:é"
    assert SchedulerTokens().verify(token, "scheduler", 0) is None


@settings(derandomize=True, deadline=None, max_examples=200)
@given(st.integers(0, 100), st.integers(0, 100), st.text(max_size=8))
def test_no_edit_of_a_token_is_accepted(start, length, inserted):
    tokens = SchedulerTokens()
    token = tokens.issue("web-team", "scheduler", 0)
    edited = token[:start] + inserted + token[start + length :]
    assert tokens.verify(edited, "scheduler", 0) == ("web-team" if edited == token else None)
