"""The queue of notifications, and delivery to a webhook and a mail server on loopback."""

import asyncio
import contextlib
import email
import email.policy
import json
from functools import partial

import pytest

from schedulers.cron.channels import Mail, Webhook
from schedulers.cron.job import Job
from schedulers.cron.notifications import DeliveryError, Notification
from schedulers.cron.records import Run
from schedulers.cron.scheduler import CronScheduler
from tests.unit.schedulers.cron.harness import Cron
from tests.unit.schedulers.sdk.harness import scenario

RUN = Run("backup", 4, 1e9, state="failed", message="é\r\n.\r\nBcc: x@example.org")
NOTIFICATION = Notification("abc", RUN, "Ops <ops@example.org>,\r\nb@example.org", False)


class FlakyChannel:
    name = "flaky"

    def __init__(self):
        self.is_up, self.attempts, self.delivered = False, 0, []

    def accepts(self, job):
        return True

    async def send(self, notification):
        self.attempts += 1
        if not self.is_up:
            raise DeliveryError("down")
        self.delivered.append((notification.run.job, notification.run.state))


@scenario(agents=1)
async def test_notification_survives_an_outage_and_a_failover(cluster):
    channel = FlakyChannel()
    make = partial(CronScheduler, channels=[channel])
    cron, job = await Cron.start(cluster, make), {"schedule": "R1//", "retries": 0}
    await cron.apply(
        job | {"name": "good"},
        job | {"name": "bad", "command": "false"},
        job | {"name": "huge", "cpus": 99, "epsilon": "PT2S"},
    )
    await cluster.until(lambda: channel.attempts > 3)
    cluster.kill(cron.host)
    channel.is_up = True
    await Cron.start(cluster, make)
    await asyncio.sleep(5)
    assert sorted(channel.delivered) == [("bad", "failed"), ("huge", "missed")]


def deliver(make_channel, converse):
    """Send the notification to a loopback server that runs `converse`."""

    async def serve(reader, writer):
        with contextlib.closing(writer):
            await converse(reader, writer)

    async def main():
        async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
            await make_channel(f"127.0.0.1:{server.sockets[0].getsockname()[1]}").send(NOTIFICATION)

    asyncio.run(main())


@pytest.mark.parametrize("status", [204, 302, 500])
def test_webhook_needs_a_successful_response(status):
    bodies = []

    async def converse(reader, writer):
        head = (await reader.readuntil(b"\r\n\r\n")).lower()
        length = int(head.partition(b"content-length:")[2].split()[0])
        bodies.append(json.loads(await reader.readexactly(length)))
        writer.write(b"HTTP/1.1 %d X\r\nLocation: /other\r\nContent-Length: 0\r\n\r\n" % status)

    with contextlib.nullcontext() if status == 204 else pytest.raises(DeliveryError):
        deliver(lambda address: Webhook(f"http://{address}/hook"), converse)
    assert [(each["id"], each["run"]["message"]) for each in bodies] == [("abc", RUN.message)]


def smtp_sink(lines):
    async def converse(reader, writer):
        writer.write(b"220 sink\r\n")
        async for line in reader:
            lines.append(line)
            if line.lower() == b"data\r\n":
                writer.write(b"354 continue\r\n")
                lines.append(await reader.readuntil(b"\r\n.\r\n"))
            writer.write(b"221 closing\r\n" if line.lower() == b"quit\r\n" else b"250 ok\r\n")

    return converse


def test_mail_goes_to_the_owners_only():
    lines = []
    deliver(lambda address: Mail(address, "cron@example.org"), smtp_sink(lines))
    recipients = [each[8:].strip() for each in lines if each.lower().startswith(b"rcpt")]
    assert recipients == [b"<ops@example.org>", b"<b@example.org>"]
    message = email.message_from_bytes(lines[-2], policy=email.policy.default)
    assert message["Subject"] == "[quorate cron] backup: run 4 failed" and "Bcc" not in message
    assert "failed: é" in message.get_content()
    assert not Mail("127.0.0.1", "cron@example.org").accepts(Job("a", owner="the data team"))


def test_password_is_not_sent_without_tls():
    lines = []
    with pytest.raises(DeliveryError, match="STARTTLS"):
        deliver(lambda at: Mail(f"smtp://user@{at}", "cron@example.org", "pw"), smtp_sink(lines))
    assert not any(each.lower().startswith(b"auth") for each in lines)
