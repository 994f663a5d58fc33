"""The manual's relative links, heading anchors and source paths all exist."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
PAGES = sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")])
PACKAGES = "agent|docs|master|observability|protocol|quorate|rlog|schedulers|tests"
# A path ends in a slash or an extension, which distinguishes it from an id such as `agent/name`.
SOURCE_PATH = re.compile(rf"`((?:{PACKAGES})/(?:[\w*/.-]*(?:/|\.\w+))?)(?:::\w+)?`")
MODULE = re.compile(rf"python3? -m ((?:{PACKAGES})(?:\.\w+)*)")
LINK = re.compile(r"\]\((?!https?:)([^)#\s]*)(?:#([^)\s]+))?\)")

every_page = pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))


def without_code_blocks(page):
    return re.sub(r"```.*?```", "", page.read_text(), flags=re.DOTALL)


def anchors(page):
    """Return the anchors that GitHub derives from the page's headings."""
    headings = re.findall(r"^#+ (.+)$", without_code_blocks(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


@every_page
def test_relative_links_resolve(page):
    broken = []
    for path, anchor in LINK.findall(without_code_blocks(page)):
        target = page.parent / path if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append((path, anchor))
    assert broken == []


@every_page
def test_source_paths_and_modules_exist(page):
    text = page.read_text()
    missing = [path for path in SOURCE_PATH.findall(text) if not any(ROOT.glob(path))]
    for module in MODULE.findall(text):
        path = ROOT / module.replace(".", "/")
        if not (path.with_suffix(".py").exists() or (path / "__main__.py").exists()):
            missing.append(module)
    assert missing == []


def test_index_links_to_every_page():
    index = ROOT / "docs" / "index.md"
    linked = {(index.parent / path).resolve() for path, _ in LINK.findall(index.read_text())}
    assert {page.resolve() for page in index.parent.rglob("*.md") if page != index} <= linked
