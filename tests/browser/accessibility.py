"""Checks a page with axe's rules."""

from axe_playwright_python.sync_playwright import Axe  # type: ignore[import-untyped]  # it has no types
from playwright.sync_api import Page

RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"]
COLOUR_RULES = ["color-contrast", "link-in-text-block"]


def assert_accessible(page: Page, rules: list[str] = RULES) -> None:
    # A button whose colour is still changing has less contrast.
    page.evaluate(
        "document.getAnimations().filter((each) => each instanceof CSSTransition).forEach((each) => each.finish())"
    )
    axe = Axe("null") if page.evaluate("'axe' in window") else Axe()  # its script is large, so a page gets it once
    # By default, axe also describes every element that passes, which takes as long as the check.
    found = axe.run(page, options={"runOnly": rules, "resultTypes": ["violations"]})
    assert found.violations_count == 0, found.generate_report()
