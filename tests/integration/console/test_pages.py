"""The console in Chromium, on a secured cluster. Each page leaves a screenshot in `tmp_path`."""

import re
import time
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import expect

from protocol.messages.operator import RemoveUser
from tests.integration.console.scene import MARKUP, running_scene
from tests.support.browser import running_browser
from tests.support.clusters import WAIT_S_MAX, wait_for

ADMIN = "operator"
FASTER_REFRESH = """{
  const original = setTimeout;
  setTimeout = (call, ms, ...rest) => original(call, ms === 3000 ? 300 : ms, ...rest);
}"""
# Each page with the links that lead to it, and a text that only its finished content has.
PAGES = {
    "overview": (["Overview"], "of 8 GiB"),
    "topology": (["Topology"], "r2"),
    "agents": (["Agents"], "rack=r1, zone=east"),
    "agent": (["Agents", "a1"], "Registered"),
    "roles": (["Roles"], "50% CPU"),
    "role": (["Roles", "data"], "Guarantee"),
    "frameworks": (["Frameworks"], "3 frameworks"),
    "framework": (["Frameworks", "services"], "Failover timeout"),
    "workloads": (["Workloads"], "waiting for extract"),
    "services": (["Services"], "succeeded"),
    "service": (["Services", "/shop/web"], "exec sleep 3600"),
    "jobs": (["Jobs"], "30 2 29 2 *"),
    "job": (["Jobs", "report"], "The job has not run yet."),
    "tasks": (["Tasks"], "ticker-0"),
    "reservations": (["Reservations"], "kernel-update"),
    "masters": (["Masters"], "Tolerated failures"),
    "forecast": (["Capacity"], "Forecast with its range"),
    "sizes": (["Capacity", "Sizes"], "/shop/web"),
    "cost": (["Capacity", "Cost"], "web 25%"),
}


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    with running_scene(tmp_path_factory.mktemp("console")) as running:
        yield running


@pytest.fixture(scope="module")
def tab(scene):
    """One browser tab for all tests, with a list of its script errors and foreign requests."""
    with running_browser() as browser:
        page, problems = browser.new_page(viewport={"width": 1360, "height": 850}), []
        page.set_default_timeout(1000 * WAIT_S_MAX)

        def note_message(message):
            if message.type == "error" and "Failed to load resource" not in message.text:
                problems.append(message.text)

        page.on("console", note_message)
        page.on("pageerror", problems.append)
        page.on("request", lambda each: scene.url in each.url or problems.append(each.url))
        page.add_init_script(FASTER_REFRESH)
        page.goto(scene.url)
        yield page, problems


@pytest.fixture
def page(tab):
    page, problems = tab
    yield page
    found = list(problems)
    problems.clear()
    assert found == []


def log_in(page, scene, principal):
    """Log in with the keyboard alone, unless the principal is logged in already."""
    expect(page.locator(".frame, .login")).to_be_visible()
    if page.locator(".topbar").get_by_text(principal, exact=True).count():
        return
    if page.locator(".frame").count():
        page.get_by_role("button", name="Log out").press("Enter")
    page.get_by_label("Principal").fill(principal)
    page.get_by_label("Secret").fill(scene.secret_of(principal))
    page.keyboard.press("Enter")
    expect(page.locator(".topbar")).to_contain_text(principal)


def follow(page, section, *links):
    page.locator(".sidebar").get_by_role("link", name=section).click()
    expect(page.locator("h1")).to_contain_text(section)
    for name in links:
        page.locator("main").get_by_role("link", name=name, exact=True).first.click()


def confirm(page, label, **inputs):
    page.locator("main").get_by_role("button", name=label).press("Enter")
    dialog = page.get_by_role("dialog")
    for name, value in inputs.items():
        dialog.locator(f"[name={name}]").fill(value)
    dialog.get_by_role("button", name=label).press("Enter")
    return dialog


def region(page, name):
    return page.get_by_role("region", name=name, exact=True)


def test_login_refuses_a_wrong_secret(page, scene, tmp_path):
    page.evaluate("localStorage.clear()")
    page.reload()
    expect(page.get_by_label("Principal")).to_be_focused()
    page.keyboard.type(ADMIN)
    page.keyboard.press("Tab")
    page.keyboard.type("wrong\n")
    expect(page.get_by_role("alert")).to_have_text("The principal or its secret is wrong.")
    page.screenshot(path=tmp_path / "login.png")


def test_workloads_are_filtered_by_kind_and_link_to_their_pages(page, scene):
    log_in(page, scene, ADMIN)
    follow(page, "Workloads")
    expect(page.locator("main")).to_contain_text("4 workloads")
    page.get_by_role("combobox", name="Kind").select_option("service")
    expect(page.locator("main tbody tr")).to_have_count(1)
    page.locator("main").get_by_role("link", name="/shop/web").click()
    expect(page.locator("main")).to_contain_text("exec sleep 3600")


@pytest.mark.parametrize("name", PAGES)
def test_page_shows_the_cluster(page, scene, name, tmp_path):
    links, text = PAGES[name]
    log_in(page, scene, ADMIN)
    follow(page, *links)
    expect(page.locator("main")).to_contain_text(text)
    page.screenshot(path=tmp_path / f"{name}.png", full_page=True)


def test_task_has_usage_live_output_as_text_and_files(page, scene, tmp_path):
    log_in(page, scene, "data-team")
    follow(page, "Tasks", "ticker-0")
    output = page.get_by_role("log")
    expect(output).to_contain_text(MARKUP)
    latest = int(re.findall(r"tick (\d+)", output.inner_text())[-1])
    expect(output).to_contain_text(f"tick {latest + 1}\n")
    expect(page.get_by_role("img", name="Memory usage")).to_be_visible()
    expect(region(page, "Status")).to_contain_text("RUNNING on")
    expect(region(page, "Details")).to_contain_text(MARKUP)
    assert page.locator("main :is(img, b)").count() == 0
    page.screenshot(path=tmp_path / "task.png", full_page=True)

    page.get_by_role("link", name="out/").click()
    page.get_by_role("link", name="report.csv").click()
    expect(output).to_have_text("größe,1")
    with page.expect_download() as download:
        page.get_by_role("button", name="Download report.csv").click()
    assert Path(download.value.path()).read_text() == "größe,1\n"


def test_team_sees_only_its_own_role(page, scene):
    log_in(page, scene, "data-team")
    follow(page, "Tasks")
    expect(page.locator("tbody tr td:first-child")).to_have_text(["ticker-0"])
    follow(page, "Roles")
    expect(page.locator("tbody tr td:first-child")).to_have_text(["data"])
    follow(page, "Services")
    expect(region(page, "0 services")).to_be_visible()  # The scheduler admits any team.
    expect(page.locator("main")).not_to_contain_text("/shop/web")
    follow(page, "Capacity")
    expect(page.locator("main")).to_contain_text("lacks the permission `view` in the whole cluster")


def test_viewer_has_no_actions_and_the_master_refuses_them(page, scene):
    log_in(page, scene, "viewer")
    for links, text in (
        PAGES["agent"],
        PAGES["service"],
        (["Tasks", "ticker-0"], "Output and files"),
    ):
        follow(page, *links)
        expect(page.locator("main")).to_contain_text(text)
        assert page.locator("main button").count() == 0
    with httpx.Client(base_url=scene.url, auth=("viewer", scene.secret_of("viewer"))) as client:
        task = client.get("api/tasks?search=ticker").json()["items"][0]
        scheduler = client.get("api/schedulers").json()["schedulers"][0]["framework_id"]
        name = {"framework": task["framework_id"], "task": "ticker-0"}
        scale = {"scheduler": scheduler, "name": "/shop/web", "instances": 9}
        refusals = {
            "kill": client.post("api/task/kill", json=name),
            "logs": client.get("api/task/read", params=name | {"file": "stdout"}),
            "run": client.post("api/service/scale", json=scale),
            "maintenance": client.post("api/agent/activate", json={"agent": task["agent_id"]}),
        }
    for action, response in refusals.items():
        assert response.status_code == 403
        assert f"viewer lacks the permission `{action}`" in response.json()["message"]


def test_removal_of_a_user_ends_its_session(page, scene):
    log_in(page, scene, "newcomer")
    expect(page.locator("main")).to_contain_text("newcomer lacks the permission `view` in any role")
    scene.change(RemoveUser(name="newcomer"))
    page.reload()
    expect(page.get_by_label("Secret")).to_be_visible()


def test_map_shows_usage_and_works_by_keyboard_in_both_themes(page, scene, tmp_path):
    log_in(page, scene, ADMIN)
    follow(page, "Topology")
    page.get_by_label("Group by").select_option("zone")
    page.get_by_label("Color by").select_option("Memory usage")
    expect(page).to_have_url(re.compile("mem-used"))
    cells = region(page, "east").get_by_role("link", name=re.compile(r"a\d: [\d.]+%"))
    expect(cells).to_have_count(2)
    background = "getComputedStyle(document.body).backgroundColor"
    light = page.evaluate(background)
    page.get_by_label("Switch the theme").press("Enter")
    assert page.evaluate(background) != light
    page.screenshot(path=tmp_path / "dark.png")
    page.get_by_label("Switch the theme").press("Enter")
    cells.first.focus()
    page.keyboard.press("ArrowRight")
    page.keyboard.press("Enter")
    expect(page.locator("h1")).to_have_text("a2")


def test_service_is_scaled_and_restarted_and_the_past_stays(page, scene, tmp_path):
    log_in(page, scene, ADMIN)
    follow(page, "Services", "/shop/web")
    instances = region(page, "Instances").locator("tbody tr")
    expect(instances).to_have_count(1)
    first = instances.get_by_role("link").inner_text()
    before_s = int(time.time()) + 1
    wait_for(lambda: time.time() > before_s, "the next second")

    confirm(page, "Restart")
    expect(page.locator("main")).not_to_contain_text(first)
    expect(page.locator(".heading .badge")).to_have_text("running")
    confirm(page, "Scale", instances="2")
    expect(page.locator("main")).to_contain_text("2 of 2")

    follow(page, "Tasks")
    expect(page.locator("tbody tr")).to_have_count(3)
    moment = page.evaluate("(s) => new Date(1000 * s).toLocaleString('sv')", before_s)
    page.get_by_label("Time to show").fill(moment.replace(" ", "T").removesuffix(":00"))
    expect(page.locator("tbody tr td:first-child")).to_have_text([first, "ticker-0"])
    page.screenshot(path=tmp_path / "past.png")
    page.get_by_role("link", name=first).click()
    expect(page.locator(".heading .badge")).to_have_text("running")
    assert page.locator("main button").count() == 0
    page.get_by_role("button", name="Return to live").click()
    expect(page.locator(".heading .badge")).to_have_text("killed")


def test_job_is_started_and_its_child_fails(page, scene, tmp_path):
    log_in(page, scene, ADMIN)
    follow(page, "Jobs", "extract")
    confirm(page, "Run now")
    expect(region(page, "History")).to_contain_text("succeeded")
    page.screenshot(path=tmp_path / "history.png")
    follow(page, "Jobs")
    expect(region(page, "Dependencies").get_by_label("load: failed")).to_be_visible()
    follow(page, "Overview")
    expect(region(page, "Latest failures")).to_contain_text("load")


@pytest.mark.parametrize(
    ("tab_name", "text"), [("Fit", "Tasks that fit"), ("Simulation", "Replayed")]
)
def test_allocator_answers_a_question(page, scene, tab_name, text, tmp_path):
    log_in(page, scene, ADMIN)
    follow(page, "Capacity", tab_name)
    expect(page.locator(".tabs [aria-current]")).to_have_text(tab_name)
    page.get_by_label("Without agents").fill("rack=r1")
    page.keyboard.press("Enter")
    expect(page.locator("main")).to_contain_text(text)
    page.screenshot(path=tmp_path / f"{tab_name}.png", full_page=True)


def test_agent_is_drained_and_a_task_is_killed(page, scene, tmp_path):
    log_in(page, scene, ADMIN)
    follow(page, "Agents", "a2")
    dialog = confirm(page, "Drain", deadline="soon")
    expect(dialog.get_by_role("alert")).to_contain_text("Deadline")
    page.screenshot(path=tmp_path / "dialog.png")
    dialog.get_by_label("Deadline").fill("1h")
    dialog.get_by_role("checkbox").check()
    dialog.get_by_role("button", name="Drain").click()
    expect(page.locator("main")).to_contain_text(f"The drain was started by {ADMIN}")
    confirm(page, "Activate")
    expect(page.locator(".heading .badge")).to_have_text("active")

    follow(page, "Tasks", "ticker-0")
    confirm(page, "Kill")
    expect(page.locator(".heading .badge")).to_have_text("killed")
