"""A large cluster's agents are surveyed in the background, and a scrape shows the latest survey."""

import asyncio

import pytest

from master.metrics import monitor


@pytest.fixture
def large(cluster, monkeypatch):
    monkeypatch.setattr(monitor, "LIVE_AGENTS_MAX", 1)
    monkeypatch.setattr(monitor, "SURVEY_INTERVAL_S", 0.001)
    cluster.add_agent("a1")
    cluster.add_agent("a2")
    cluster.lead(2)
    return cluster


def surveyed_agents(page):
    return sum(name == "quorate_agent_info" for name, _ in page)


def test_scrape_shows_the_latest_survey_until_it_is_too_old(large, monkeypatch):
    monkeypatch.setattr(monitor, "WATCHED_NS", -1)  # No survey runs in the background.
    before = surveyed_agents(large.scrape())
    large.run(asyncio.sleep(0.01))
    large.add_agent("a3")
    assert surveyed_agents(large.scrape()) == before
    large.wait(46)
    assert surveyed_agents(large.scrape()) == before + 1


def test_background_survey_finds_a_new_agent(large):
    before = surveyed_agents(large.scrape())
    large.add_agent("a3")
    for _ in range(500):
        large.run(asyncio.sleep(0.01))
        if surveyed_agents(large.scrape()) > before:
            break
    assert surveyed_agents(large.scrape()) == before + 1
