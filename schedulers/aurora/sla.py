"""Decide whether a job's SLA allows one of its instances to stop for a drain or an update."""

import asyncio
import math
from collections.abc import Callable, Sequence
from urllib.parse import urlsplit

import httpx
import msgspec

from protocol.support.library_logging import log
from schedulers.aurora.definition import CoordinatorSlaPolicy, CountSlaPolicy, PercentageSlaPolicy
from schedulers.aurora.jobs import Jobs
from schedulers.sdk import Instance

DEFAULT_POLICY = PercentageSlaPolicy(95, 1800)  # of a preferred job without a policy
DEFAULT_FROM_INSTANCES = 20
REQUEST_S = 10.0
RETRY_S = 5.0  # after a coordinator's refusal
APPROVAL_S = 10.0  # An approval that is not used within this time expires.
RESPONSE_BYTES_MAX = 64 << 10


def required_count(policy: CountSlaPolicy | PercentageSlaPolicy, instances: int) -> int:
    """Return the number of instances that must stay available."""
    if isinstance(policy, CountSlaPolicy):
        return policy.count
    return math.ceil(round(policy.percentage * instances / 100, 6))


def is_http_url(text: str) -> bool:
    """Return whether a text is an http or https URL with a host and a valid port."""
    try:
        url = urlsplit(text)
        return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0
    except ValueError:
        return False


def origin_of(url: str) -> str:
    """Return the scheme, the host and the port of a URL."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}".lower()


class Sla:
    """Evaluates policies. The scheduler calls only coordinators at the allowed origins."""

    def __init__(
        self,
        jobs: Jobs,
        now: Callable[[], float],
        coordinators: Sequence[str],
        transport: httpx.AsyncBaseTransport | None,
    ) -> None:
        self._jobs, self._now, self._transport = jobs, now, transport
        self._origins = set(map(origin_of, coordinators))
        self._questions: dict[str, tuple[Instance, CoordinatorSlaPolicy]] = {}  # one for each job
        self._approvals: dict[str, float] = {}  # The time of expiry, by task id.
        self._not_before: dict[str, float] = {}  # by instance name

    def may_call(self, policy: CoordinatorSlaPolicy) -> bool:
        """Return whether the operator has allowed the policy's coordinator."""
        return origin_of(policy.coordinator_url) in self._origins

    def allows_stop(self, instance: Instance) -> bool:
        """Return whether the instance may stop now. A coordinator is asked in the background."""
        job, now = self._jobs.configs[instance.version], self._now()
        if instance.launch is None or not instance.is_available:
            return True
        if isinstance(job.sla_policy, CoordinatorSlaPolicy):
            if self._approvals.get(instance.launch.task_ids[0], 0) > now:
                return True
            if self.may_call(job.sla_policy) and self._not_before.get(instance.name, 0) <= now:
                self._questions.setdefault(instance.group, (instance, job.sla_policy))
            return False
        if job.sla_policy is None and job.effective_tier != "preferred":
            return True
        active = self._jobs.active(instance.group).values()
        if job.sla_policy is None and len(active) < DEFAULT_FROM_INSTANCES:
            return True
        policy = job.sla_policy or DEFAULT_POLICY
        others = sum(
            each.name != instance.name
            and each.is_available
            and each.launch is not None
            and each.launch.available_at <= now - policy.duration_secs
            for each in active
        )
        return others >= required_count(policy, len(active))

    async def ask_coordinators(self) -> None:
        """Send the open questions, at most one for each job."""
        now = self._now()
        self._approvals = {key: at for key, at in self._approvals.items() if at > now}
        self._not_before = {key: at for key, at in self._not_before.items() if at > now}
        if self._questions:
            async with httpx.AsyncClient(transport=self._transport, timeout=REQUEST_S) as client:
                asked = list(self._questions.values())
                await asyncio.gather(*(self._ask(client, *each) for each in asked))

    async def _ask(
        self, client: httpx.AsyncClient, instance: Instance, policy: CoordinatorSlaPolicy
    ) -> None:
        assert instance.launch is not None
        task_id, content = instance.launch.task_ids[0], b""
        body = {"task": instance.name, "taskId": task_id, "host": instance.launch.hostname}
        try:
            url = httpx.URL(policy.coordinator_url).copy_add_param("task", instance.name)
            async with (
                asyncio.timeout(REQUEST_S),
                client.stream("POST", url, json=body) as response,
            ):
                async for chunk in response.raise_for_status().aiter_bytes():
                    content += chunk
                    if len(content) > RESPONSE_BYTES_MAX:
                        raise ValueError("the response is too large")
            answer = msgspec.json.decode(content, type=dict).get(policy.status_key)
        except (
            httpx.HTTPError,
            httpx.InvalidURL,
            TimeoutError,
            ValueError,
            RecursionError,
        ) as error:
            log.warning("an SLA coordinator failed", job=instance.group, error=type(error).__name__)
            answer = False
        if answer is True or answer == "true":
            self._approvals[task_id] = self._now() + APPROVAL_S
        else:
            self._not_before[instance.name] = self._now() + RETRY_S
        del self._questions[instance.group]
