"""Uploads reach the masters under the access rules, and only the agents of their tasks."""

import os

import pytest

from master.core.acl.event_filter import show_event
from master.core.acl.records import FilePrincipals
from master.core.acl.rights import rights_of
from master.core.events import ContentStored
from protocol.errors import Denied
from protocol.messages.agent import ContentFetched, FetchContent
from protocol.messages.operator import ListAudit
from protocol.messages.values import Container, TaskFile
from protocol.model.stored_content import CHUNK_BYTES
from schedulers.uploads import describe_upload, upload
from tests.unit.master.acl.secured import play, task


def test_agent_gets_only_the_content_of_its_own_tasks(tmp_path):
    paths = [tmp_path / name for name in ("own", "unnamed", "foreign")]
    for path in paths:
        path.write_bytes(os.urandom(CHUNK_BYTES + 5))

    async def scenario(cluster):
        web = await cluster.add_user("web-team", ("run", "web"))
        admin = await cluster.connect("admin")
        with pytest.raises(Denied, match="cannot upload"):
            await upload(web, "data", paths[2], "f")
        own, unnamed = [await upload(web, "web", path, path.name) for path in paths[:2]]
        assert own == await upload(web, "web", paths[0], "own") == describe_upload(paths[0], "own")
        foreign = await upload(admin, "data", paths[2], "foreign")
        assert len((await admin.ask(ListAudit(principal="web-team"))).records) == 2
        for name in ("a1", "a2"):
            await cluster.join(name)
        agent, _ = await cluster.register("a1")
        scheduler, _ = await cluster.subscribe("admin", "web/shop")
        files = tuple(TaskFile(each.path, digest=each.digest) for each in (own, foreign))
        status = await cluster.launch(scheduler, agent, task("t", container=Container(files=files)))
        other, _ = await cluster.register("a2")

        async def fetch(file, client=agent, offset=0):
            client.send(FetchContent(status.launch, file.digest, offset, status.framework_id, "t"))
            return await client.take(lambda each: isinstance(each, ContentFetched))

        chunks = [(await fetch(own, offset=offset)).data for offset in (0, CHUNK_BYTES)]
        assert b"".join(chunks) == paths[0].read_bytes()
        assert "no such task" in (await fetch(own, other)).error
        assert "no such task" in (await fetch(unnamed)).error
        assert "for role web/shop; submit the workload again" in (await fetch(foreign)).error
        assert "no chunk" in (await fetch(own, offset=2 * CHUNK_BYTES)).error
        rights = rights_of(cluster.state.access, "admin", FilePrincipals())
        assert not show_event(cluster.state, rights, ContentStored("web", data=b"x")).data

    play(scenario)
