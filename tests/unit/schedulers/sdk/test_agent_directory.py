"""A scheduler works without the right to list agents."""

import asyncio
import random

from protocol.credentials import parse_credentials
from schedulers.identity import Framework
from schedulers.sdk.agents import AgentDirectory


def test_credentials_without_an_operator_leave_the_agents_unknown():
    framework = Framework("notes", credentials=parse_credentials("web-team secret framework"))
    directory = AgentDirectory(framework, random.Random(0))
    asyncio.run(directory.refresh())
    assert directory.hosts is None
