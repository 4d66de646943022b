"""How fast the web page moves many pictures in Chromium, beside another commit. The two take turns.

CPU time is that of the browser and the server together.
"""

import os
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from playwright.sync_api import Browser, Page, expect
from rich.console import Console
from rich.table import Column, Table

from bench import processes
from bench.everyday.sites import check_out
from bench.pipeline import ratio_with_margin
from bench.results import show, write_rows
from bench.running import stopped_by_signals
from bench.server import UPLOADERS, Server, one_server
from common.resources import IMAGES
from tests.browser.actions import PHOTO, visit
from tests.browser.conftest import WINDOW, started_browser

FOLDER = "before"
TARGET = "after"
# Playwright's own waiting would search the whole page again and again, and notice the end up to a second late.
AWAIT_REPORT = """(text) => new Promise((resolve, reject) => {
    const dock = document.getElementById("dock")
    const look = () => {
        if (dock.textContent.includes(text)) resolve()
        else if (/failed|not tried/.test(dock.textContent)) reject(new Error(dock.textContent))
        else setTimeout(look, 20)
    }
    look()
})"""


@dataclass(frozen=True)
class Action:
    """`prepare` does all but the last key press. The page's corner says `done` after the action, and then `undone`."""

    name: str
    prepare: Callable[[Page], None]
    key: str
    done: str
    undone: str


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float


# By the name of the row, what each turn has cost.
Costs = dict[str, list[Cost]]


def _select_all(page: Page) -> None:
    page.locator(".pick").first.check()
    page.keyboard.press("Control+a")
    expect(page.locator("#selected")).to_contain_text("selected")


def _prepare_move(page: Page) -> None:
    _select_all(page)
    page.locator("#move-selected").click()
    page.get_by_role("dialog").get_by_role("textbox", name="Folder").fill(TARGET)


def _prepare_rename(page: Page) -> None:
    page.locator("#open-folder-menu").click()
    page.locator("#rename-folder").click()
    page.get_by_role("dialog").get_by_role("textbox", name="Folder").fill(TARGET)


ACTIONS = (
    Action("move", _prepare_move, "Enter", f"moved to {TARGET}", "moved back"),
    Action("rename", _prepare_rename, "Enter", f"moved to {TARGET}", "moved back"),
    Action("trash", _select_all, "Delete", "are in the trash", "are restored"),
)


def run(out: Path, base: str, commit: str | None, names: Sequence[str], pictures: int, turns: int) -> None:
    console = Console(width=140)
    actions = [action for action in ACTIONS if action.name in names]
    with stopped_by_signals(), tempfile.TemporaryDirectory(prefix="bench-") as name:
        folder = Path(name)
        for side in ("theirs", "ours"):
            (folder / side).mkdir()
        with (
            one_server(folder / "theirs", check_out(base, folder / "base"), worker_processes=1) as theirs,
            one_server(folder / "ours", check_out(commit, folder / "checkout"), worker_processes=1) as ours,
            started_browser() as browser,
        ):
            for server in (theirs, ours):
                _fill(server, pictures)
            their_costs, our_costs = _measure(browser, theirs, ours, actions, turns)
    rows = [_compare(action, their_costs[action], our_costs[action], pictures) for action in our_costs]
    show(console, out, "moves", [_table(base, commit or "this checkout", pictures, rows)])
    console.print(f"Written: {write_rows(out, 'moves', rows)}")


def _fill(server: Server, pictures: int) -> None:
    def upload(number: int) -> None:
        # A tile can show this rendition, so the page asks for no other.
        form = {"key": f"{FOLDER}/{number}.jpg", "processing": "resize:400x400:fill"}
        file = (f"{number}.jpg", PHOTO + str(number).encode())
        accepted = server.http.post(IMAGES, data=form, files={"image": file}).raise_for_status().json()
        server.http.get(f"{IMAGES}/{accepted['id']}", headers={"Prefer": "wait=30"}).raise_for_status()

    with ThreadPoolExecutor(UPLOADERS) as threads:
        list(threads.map(upload, range(pictures)))


def _measure(browser: Browser, theirs: Server, ours: Server, actions: list[Action], turns: int) -> tuple[Costs, Costs]:
    their_costs: Costs = defaultdict(list)
    our_costs: Costs = defaultdict(list)
    order = [(theirs, their_costs), (ours, our_costs)]
    for _ in range(turns):
        for action in actions:
            for server, costs in order:
                doing, undoing = _do_and_undo(browser, server, action)
                costs[action.name].append(doing)
                costs[f"{action.name}, undo"].append(undoing)
        order.reverse()  # so that neither gains from its place
    return their_costs, our_costs


def _do_and_undo(browser: Browser, server: Server, action: Action) -> tuple[Cost, Cost]:
    api_key = server.http.headers["Authorization"].removeprefix("Bearer ")
    with browser.new_context(viewport=WINDOW) as context:
        page = context.new_page()
        page.add_init_script(f"sessionStorage.setItem('key', '{api_key}')")
        visit(page, f"{server.url}/?folder={FOLDER}")
        action.prepare(page)
        doing = _press(page, action.key, action.done)
        # The list of a renamed folder is still being read.
        page.wait_for_timeout(1000)
        undoing = _press(page, "Control+z", action.undone)
    return doing, undoing


def _press(page: Page, key: str, report: str) -> Cost:
    """Returns the cost from the key press until the page reports the end."""
    used = processes.cpu_seconds(os.getpid())
    began = time.perf_counter()
    page.keyboard.press(key)
    page.evaluate(AWAIT_REPORT, report)
    return Cost(time.perf_counter() - began, processes.cpu_seconds(os.getpid()) - used)


def _compare(action: str, base: list[Cost], own: list[Cost], pictures: int) -> dict[str, Any]:
    ratio, margin = ratio_with_margin([cost.seconds for cost in own], [cost.seconds for cost in base])
    return {
        "action": action,
        "base_per_second": _per_second(base, pictures),
        "per_second": _per_second(own, pictures),
        "ratio": ratio,
        "margin": margin,
        "cpu_ratio": sum(cost.cpu_seconds for cost in own) / sum(cost.cpu_seconds for cost in base),
    }


def _per_second(costs: list[Cost], pictures: int) -> float:
    return pictures * len(costs) / sum(cost.seconds for cost in costs)


def _table(base: str, own: str, pictures: int, rows: list[dict[str, Any]]) -> Table:
    titles = (base, own, "ratio of times", "ratio of CPU times")
    figures = (Column(title, justify="right") for title in titles)
    table = Table("action", *figures, title=f"Pictures a second, of {pictures}", title_justify="left")
    for row in rows:
        margin = f" ± {row['margin']:.2f}" if row["margin"] else ""
        rates = (f"{row['base_per_second']:.0f}", f"{row['per_second']:.0f}")
        table.add_row(row["action"], *rates, f"{row['ratio']:.2f}{margin}", f"{row['cpu_ratio']:.2f}")
    return table
