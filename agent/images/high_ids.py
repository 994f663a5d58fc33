"""Finds the user and group ids above 65535 that an image uses, so that its container maps them."""

import os
from collections.abc import Sequence
from contextlib import suppress

from agent.containerizer.linux.passwd import ID_MAX, Account
from agent.containerizer.linux.userns import HIGH_IDS_MAX, IDS
from agent.images.layers import OWNERS_MARK


def find_high_ids(account: Account, databases: bytes, layers: Sequence[str]) -> tuple[int, ...]:
    """Return the ids of the task's account, of file owners and of other accounts, in this order.

    `databases` is the content of the image's /etc/passwd and /etc/group. The ids beyond the first
    HIGH_IDS_MAX stay unmapped.
    """
    ids = [account.uid, account.gid, *account.groups]
    for layer in layers:
        with suppress(OSError):  # Most layers have no such owner.
            ids += map(int, os.getxattr(layer, OWNERS_MARK).split())
    for line in databases.splitlines():
        ids += (int(each) for each in line.split(b":")[2:4] if each.isdigit() and len(each) <= 10)
    return tuple(each for each in dict.fromkeys(ids) if IDS <= each <= ID_MAX)[:HIGH_IDS_MAX]
