"""Deliver notifications to a webhook and by mail. The scheduler's operator sets both addresses."""

import asyncio
import re
import smtplib
import ssl
from email.message import EmailMessage
from email.utils import formatdate
from urllib.parse import SplitResult, unquote, urlsplit

import httpx

from schedulers.cron.job import Job
from schedulers.cron.notifications import DeliveryError, Notification
from schedulers.cron.schedules import format_time
from schedulers.cron.views import run_view

TIMEOUT_S = 10.0
_ADDRESS = re.compile(r"[\w+'-]+(?:\.[\w+'-]+)*@[\w-]+(?:\.[\w-]+)*", re.ASCII)


class Webhook:
    """Posts each notification as JSON. Redirects are not followed."""

    name = "webhook"

    def __init__(self, url: str) -> None:
        """Raises: ValueError if the URL is not valid."""
        _split_url(url, ("http", "https"))
        try:
            self._url = httpx.URL(url)
        except httpx.InvalidURL as error:
            raise ValueError(str(error)) from None
        self._tls = ssl.create_default_context()

    def accepts(self, job: Job) -> bool:
        """Return True, because the webhook receives the notifications of all jobs."""
        return True

    async def send(self, notification: Notification) -> None:
        """Post the notification. Raises: DeliveryError."""
        body = {
            "id": notification.id,
            "text": _describe(notification),
            "owner": notification.owner,
            "disabled": notification.is_disabled,
            "run": run_view(notification.run),
        }
        try:
            async with (
                asyncio.timeout(TIMEOUT_S),
                httpx.AsyncClient(verify=self._tls, trust_env=False, timeout=None) as client,  # noqa: S113
                client.stream("POST", self._url, json=body) as response,
            ):
                if not response.is_success:
                    raise DeliveryError(f"the webhook responded with {response.status_code}")
        except (httpx.HTTPError, TimeoutError) as error:
            raise DeliveryError(f"the webhook is unreachable: {error!r}") from None


class Mail:
    """Mails each notification to the addresses in the job's `owner`."""

    name = "mail"

    def __init__(self, url: str, sender: str, password: str = "") -> None:
        """`url` is `smtp://[USER@]HOST[:PORT]`, or `smtps://…` for implicit TLS.

        A password is sent only over TLS. Raises: ValueError.
        """
        self._url = _split_url(url if "://" in url else f"smtp://{url}", ("smtp", "smtps"))
        if not _ADDRESS.fullmatch(sender):
            raise ValueError(f"the sender {sender!r} is not a mail address")
        self._sender, self._password = sender, password or unquote(self._url.password or "")

    def accepts(self, job: Job) -> bool:
        """Return whether the job's owner contains a mail address."""
        return _ADDRESS.search(job.owner) is not None

    async def send(self, notification: Notification) -> None:
        """Send the mail. Raises: DeliveryError."""
        message, run = EmailMessage(), notification.run
        message["From"] = self._sender
        message["To"] = ", ".join(_ADDRESS.findall(notification.owner))
        message["Subject"] = f"[quorate cron] {run.job}: run {run.number} {_verb(notification)}"
        message["Date"] = formatdate()
        message["Message-ID"] = f"<{notification.id}@{self._sender.partition('@')[2]}>"
        message.set_content(_describe(notification), cte="quoted-printable")
        try:
            await asyncio.to_thread(self._transmit, message)
        except (OSError, UnicodeError) as error:
            raise DeliveryError(f"the mail server did not accept the mail: {error}") from None

    def _transmit(self, message: EmailMessage) -> None:
        url, host = self._url, self._url.hostname or ""
        connection = (
            smtplib.SMTP_SSL(
                host, url.port or 465, timeout=TIMEOUT_S, context=ssl.create_default_context()
            )
            if url.scheme == "smtps"
            else smtplib.SMTP(host, url.port or 25, timeout=TIMEOUT_S)
        )
        with connection:
            if url.username:
                if url.scheme == "smtp":
                    connection.starttls(context=ssl.create_default_context())
                connection.login(unquote(url.username), self._password)
            connection.send_message(message)


def _verb(notification: Notification) -> str:
    return "failed" if notification.run.state == "failed" else f"was {notification.run.state}"


def _describe(notification: Notification) -> str:
    run = notification.run
    task = f" Its last task was {run.task_id} on {run.hostname}." if run.task_id else ""
    disabled = " The job is disabled." if notification.is_disabled else ""
    return (
        f"Run {run.number} of the job {run.job}, due at {format_time(run.due_at)}, "
        f"{_verb(notification)}: {run.message}.{task}{disabled}"
    )


def _split_url(url: str, schemes: tuple[str, ...]) -> SplitResult:
    parts = urlsplit(url)
    if parts.scheme not in schemes or not parts.hostname or parts.port == 0:
        raise ValueError(f"expected a URL that starts with {':// or '.join(schemes)}:// and a host")
    return parts
