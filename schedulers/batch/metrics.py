"""The Prometheus samples of a leading batch scheduler."""

from collections.abc import Iterator

from observability.metrics import schedulers as families
from schedulers.batch.accounts import dominant_share
from schedulers.batch.scheduler import BatchScheduler


def samples(scheduler: BatchScheduler) -> Iterator[families.Sample]:
    """Yield the samples. Counters start at zero with each term as leader."""
    totals = scheduler.dispatcher.totals
    for role, accounts in scheduler.dispatcher.accounts.items():
        for owner, account in accounts.items():
            yield families.BATCH_ELEMENTS, (role, owner, "waiting"), account.waiting
            yield families.BATCH_ELEMENTS, (role, owner, "running"), len(account.running)
            yield families.BATCH_SHARE, (role, owner), dominant_share(account.usage, totals)
    for labels, count in scheduler.outcome_counts.items():
        yield families.BATCH_ATTEMPTS, labels, count
