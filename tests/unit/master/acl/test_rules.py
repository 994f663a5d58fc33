"""The meaning of rules, and granting and revoking them."""

import pytest

from master.core.acl.changes import ChangeAccess
from master.core.acl.records import FilePrincipals
from master.core.acl.rights import rights_of
from protocol.messages import operator as wire
from protocol.messages.values import Container, HostPath, Image, Isolation
from protocol.model.access import ACTIONS, CLUSTER_ACTIONS, os_user_of
from protocol.support.decision import Refused
from tests.unit.master.acl.secured import rule
from tests.unit.master.leader import Leader


class Rules:
    """A leader with the user `web-team` in the group `web`."""

    def __init__(self, *rules):
        self.leader = Leader()
        self.change(wire.AddUser(0, "web-team", groups=("web",)))
        for each in rules:
            assert not isinstance(self.change(wire.GrantAccess(0, each)), Refused)

    def change(self, request):
        return self.leader.submit(ChangeAccess(request))

    @property
    def rights(self):
        return rights_of(self.leader.state.access, "web-team", FilePrincipals())

    def actions_in(self, role):
        return {action for action in ACTIONS if self.rights.allows(action, role)}


def test_default_is_deny():
    assert Rules().actions_in("web") == set()


@pytest.mark.parametrize("subject", ["web-team", "group:web"])
def test_rule_covers_its_role_and_the_descendants_only(subject):
    rights = Rules(rule(subject, "kill", "eng/web")).rights
    assert all(rights.allows("kill", role) for role in ("eng/web", "eng/web/a", "eng/web/a/b"))
    assert not any(rights.allows("kill", r) for r in ("", "*", "eng", "eng/webshop", "web"))


def test_rule_of_another_group_does_not_apply():
    assert Rules(rule("group:data", "admin")).actions_in("web") == set()


def test_star_is_one_role_and_not_a_wildcard():
    rights = Rules(rule("web-team", "run", "*")).rights
    assert (rights.allows("run", "*"), rights.allows("run", "web")) == (True, False)


def test_sets_grant_the_documented_actions():
    developer = {"view", "logs", "run", "kill", "resize", "exec", "secret", "state"}
    assert Rules(rule("web-team", "viewer", "web")).actions_in("web") == {"view"}
    assert Rules(rule("web-team", "developer")).actions_in("web") == developer
    assert Rules(rule("web-team", "admin")).actions_in("web") == set(ACTIONS)
    team = Rules(rule("web-team", "admin", "web"))
    assert team.actions_in("web") == developer | {"reserve", "volume"}
    assert team.actions_in("web/shop") == set(ACTIONS) - set(CLUSTER_ACTIONS)


def test_operating_system_user_is_bound_to_the_role_of_its_rule():
    rules = Rules(rule("web-team", "run", "web", "www"), rule("web-team", "admin", "data"))
    allows = rules.rights.allows
    assert allows("run", "web/shop", "www")
    assert not allows("run", "data", "www")
    assert not allows("run", "web", "root")
    assert Rules(rule("web-team", "run", "web", "*")).rights.allows("run", "web", "root")
    assert Rules(rule("web-team", "admin")).rights.allows("run", "web", "root")


def test_user_of_an_image_needs_a_rule_only_if_the_task_reaches_the_host():
    image, mounting = Image("debian:12"), Isolation(host_paths=(HostPath("/srv"),))
    assert os_user_of(Container(), "root") == "root"
    assert os_user_of(Container(image=image), "root") == ""
    assert os_user_of(Container(image=image, isolation=mounting), "root") == "root"


def test_name_in_a_credentials_file_cannot_pose_as_a_group():
    access = Rules(rule("group:web", "admin")).leader.state.access
    access.is_enforced = True
    file = FilePrincipals(frozenset({"group:web"}))
    assert not rights_of(access, "group:web", file).allows("view", "web")


def test_very_deep_role_is_checked_within_the_valid_depth():
    assert not Rules(rule("web-team", "admin", "web")).rights.allows("run", "a/" * 500_000)


@pytest.mark.parametrize(
    ("granted", "revoked", "left"),
    [
        ("developer", "exec", "view logs run kill resize secret state"),
        ("developer quota", "developer", "quota"),
        ("logs kill quota", "developer", "quota"),
        ("admin", "developer", "reserve volume"),
        ("viewer", "view", ""),
        ("developer", "", ""),
    ],
)
def test_revoking_leaves_the_other_actions(granted, revoked, left):
    rules = Rules(rule("web-team", granted, "web"))
    rules.change(wire.RevokeAccess(0, rule("web-team", revoked, "web")))
    assert " ".join(action for each in rules.rights.rules for action in each.actions) == left


def test_revoking_a_user_leaves_the_actions():
    rules = Rules(rule("web-team", "run", "web", "www root"))
    rules.change(wire.RevokeAccess(0, rule("web-team", "", "web", "root")))
    assert list(rules.rights.rules) == [rule("web-team", "run", "web", "www")]


@pytest.mark.parametrize(
    ("request_", "text"),
    [
        (wire.GrantAccess(0, rule("web-team", "fly", "web")), "unknown action 'fly'"),
        (wire.GrantAccess(0, rule("web-team", "acl", "web")), "grant it without a role"),
        (wire.GrantAccess(0, rule("web-team", "view", "web/*")), "already covers sub-roles"),
        (wire.GrantAccess(0, rule("web-team", "view", "web//a")), "is not valid"),
        (wire.GrantAccess(0, rule("web-team", "view", "data", "www")), "only to the action `run`"),
        (wire.GrantAccess(0, rule("web-team", "", "data")), "name the actions"),
        (wire.GrantAccess(0, rule("web-taem", "view")), "there is no user web-taem"),
        (wire.GrantAccess(0, rule("agent:a1", "view")), "there is no user agent:a1"),
        (wire.RevokeAccess(0, rule("web-team")), "(web-team has developer in role web)"),
        (wire.RevokeAccess(0, rule("web-team", "quota", "web")), "nothing was revoked"),
        (wire.RevokeAccess(0, rule("web-team", "view", "web")), "every action in a role includes"),
    ],
)
def test_mistaken_rule_is_refused_with_the_remedy(request_, text):
    assert text in Rules(rule("web-team", "developer", "web")).change(request_).text
