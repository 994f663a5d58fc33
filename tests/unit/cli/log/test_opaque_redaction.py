"""The output of the log's events hides the credentials in a task's opaque bytes."""

import json

from protocol.messages.values import Execution, TaskDescription
from quorate.cli.commands.log.format import plain


def test_uri_in_a_stored_mesos_message_loses_its_credentials():
    stored = json.dumps({"uri": "https://web:hunter2@host/app.tar?key=hunter2", "name": "web"})
    description = TaskDescription(opaque=stored.encode(), execution=Execution(data=stored.encode()))
    shown = plain(description)
    assert "hunter2" not in json.dumps(shown)
    assert json.loads(shown["opaque"])["name"] == "web"
