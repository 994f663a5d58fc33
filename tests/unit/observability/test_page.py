"""The `/metrics` page: its text, its pauses, and counters that start at 0."""

import asyncio

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, generate_latest

from observability.metrics import pacer
from observability.metrics.page import Page
from observability.metrics.rlog import LogMetrics
from observability.metrics.tables import Table, TableCollector
from tests.unit.master.metrics.harness import parse_page

AWKWARD = 'a"b\\c\nd é'


class Rows(TableCollector):
    def __init__(self, rows):
        self.rows = rows

    def families(self):
        yield Table("quorate_rows", "Rows.", ("name",), self.rows, "counter")


def scrape(page, scraper, *names, **options):
    return parse_page(asyncio.run(page.scrape(scraper, set(names), **options)).decode())


def test_page_has_the_samples_that_the_library_would_render():
    registry = CollectorRegistry()
    Counter("quorate_a", "Help with \\ and \n.", ["x"], registry=registry).labels(AWKWARD).inc(2)
    Gauge("quorate_b", "B.", registry=registry).set(float("inf"))
    Histogram("quorate_c", "C.", registry=registry).observe(0.3)
    registry.register(Rows([((AWKWARD,), 1 << 40)]))
    assert scrape(Page(registry), "one") == parse_page(generate_latest(registry).decode())


def test_each_scraper_sees_a_new_counter_as_zero_before_its_first_event():
    registry, rows = CollectorRegistry(), Rows([])
    registry.register(rows)
    metrics, page = LogMetrics(registry), Page(registry)
    for scraper in ("one", "two"):
        scrape(page, scraper)
    metrics.refused("TOO_MANY")
    rows.rows = [(("job",), 5)]
    for scraper in ("one", "two"):
        pages = [scrape(page, scraper) for _ in range(2)]
        assert [each("loop_refused_total", reason="TOO_MANY") for each in pages] == [0, 1]
        assert [each("rows_total", name="job") for each in pages] == [0, 5]
    assert scrape(page, "new")("rows_total", name="job") == 5


def test_prometheus_sees_restored_counters_at_once_and_new_ones_from_zero_after_a_restart():
    registry, rows = CollectorRegistry(), Rows([(("restored",), 100)])
    registry.register(rows)
    page = Page(registry)
    asyncio.run(page.open())
    rows.rows = [(("restored",), 101), (("new",), 1)]
    found = scrape(page, "one", is_prometheus=True)
    assert [found("rows_total", name=name) for name in ("restored", "new")] == [101, 0]


def test_names_select_families_and_include_process_metrics():
    registry = CollectorRegistry()
    LogMetrics(registry)
    found = scrape(Page(registry), "one", "process_resident_memory_bytes", "quorate_log_is_leader")
    assert {name for name, _ in found} == {"process_resident_memory_bytes", "quorate_log_is_leader"}


def test_event_loop_runs_while_a_large_table_is_rendered(monkeypatch):
    monkeypatch.setattr(pacer, "SLICE_S_MAX", 0)
    rendered, seen = [], set()

    def rows():
        for number in range(5000):
            rendered.append(number)
            yield (str(number),), 1

    async def watch():
        registry = CollectorRegistry()
        registry.register(Rows(rows()))
        scraping = asyncio.create_task(Page(registry).scrape("one"))
        while not scraping.done():
            seen.add(len(rendered))
            await asyncio.sleep(0)

    asyncio.run(watch())
    assert len(seen) > 20
