"""Finds the declarations that apply to each element: its attributes, the rules of style sheets, and its `style`."""

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any
from xml.etree.ElementTree import Element

import cssselect2
import tinycss2

from worker.imaging.svg.css import Declaration, Token, Unsupported, Work, declarations_in, text_of, tokens_of
from worker.imaging.svg.css_conditions import Viewport, holds, media_applies
from worker.imaging.svg.css_values import COLOURS, for_resvg
from worker.imaging.svg.document import HTML
from worker.imaging.svg.selector_cost import spend_on_searches

Declared = dict[str, list[str]]
"""The values of each property.

The last one wins, and those before it are its fallbacks.
"""

_ONE_DECLARATION = re.compile(r"""(?:"[^"]*+"|'[^']*+'|\([^()]*+\)|[^;])++""")
_STEPS_A_SELECTOR = 300


class _Node(cssselect2.ElementWrapper):  # type: ignore[misc]  # cssselect2 has no types
    """Counts each element that a selector visits, because selectors backtrack."""

    work: Work

    def __init__(self, etree_element: Element, parent: _Node | None, *arguments: Any, **options: Any) -> None:
        super().__init__(etree_element, parent, *arguments, **options)
        self.local_name = etree_element.tag.removeprefix(HTML)
        self.namespace_url = ""
        if parent is not None:
            self.work = parent.work
            self.work.spend(5)

    @property
    def ancestors(self) -> Iterator[_Node]:
        return self._chain("parent")

    @property
    def previous_siblings(self) -> Iterator[_Node]:
        return self._chain("previous")

    def _chain(self, link: str) -> Iterator[_Node]:
        node = self
        while (node := getattr(node, link)) is not None:
            self.work.spend(1)
            yield node


class Rules:
    """The style sheets of a document.

    All methods raise TooLarge if they take too much work.
    """

    def __init__(self, root: Element, viewport: Viewport, work: Work) -> None:
        self._root = root
        self._viewport = viewport
        self._work = work
        self._matcher = cssselect2.Matcher()
        self._inline: dict[str, list[Declaration]] = {}
        for sheet in root.iter():
            is_css = sheet.tag in ("style", f"{HTML}style") and sheet.get("type", "").strip().lower() in (
                "",
                "text/css",
            )
            if is_css and media_applies(tokens_of(sheet.get("media", ""), work), viewport):
                self._add(tinycss2.parse_stylesheet(tokens_of(sheet.text or "", work)), "", layered=False)

    def declared(self, attributes: frozenset[str]) -> dict[Element, Declared]:
        """Returns what is declared for each element.

        `attributes`: those that count as properties.
        """
        top = _Node.from_xml_root(self._root)
        top.work = self._work
        if not self._matcher.order:
            return {element: self._of(element, [], attributes) for element in self._root.iter()}
        return {
            node.etree_element: self._of(node.etree_element, self._matching(node), attributes)
            for node in top.iter_subtree()
        }

    def _matching(self, node: _Node) -> list[Declaration]:
        rules = sorted((payload for *_, payload in self._matcher.match(node)), key=lambda rule: not rule[0])
        self._work.spend(sum(len(declarations) for _, declarations in rules))
        return [each for _, declarations in rules for each in declarations]

    def _of(self, element: Element, matching: list[Declaration], attributes: frozenset[str]) -> Declared:
        declared = {name: [value.strip()] for name, value in element.items() if name in attributes}
        # Files repeat a few declarations in many combinations, so each is parsed once.
        for text in _ONE_DECLARATION.findall(element.get("style", "")):
            if text not in self._inline:
                self._inline[text] = declarations_in(tinycss2.parse_blocks_contents(tokens_of(text, self._work)))
            matching += self._inline[text]
        for each in sorted(matching, key=lambda each: each.important):
            declared.setdefault(each.name, []).append(each.value)
        return declared

    def _add(self, nodes: list[Token], selectors: str, *, layered: bool) -> None:
        """Adds the contents of a sheet or a block.

        `selectors`: those of the rule around them, if there is one.
        """
        if selectors and (declarations := declarations_in(nodes)):
            for selector in self._compiled(selectors):
                self._matcher.add_selector(selector, (layered, declarations))
        for node in nodes:
            if node.type == "qualified-rule":
                self._add(
                    tinycss2.parse_blocks_contents(node.content), self._nested(node.prelude, selectors), layered=layered
                )
            elif node.type == "at-rule" and node.content and self._applies(node):
                self._add(
                    tinycss2.parse_blocks_contents(node.content),
                    selectors,
                    layered=layered or node.lower_at_keyword == "layer",
                )

    def _nested(self, prelude: list[Token], outer: str) -> str:
        own = text_of(prelude)
        if not outer:
            return own
        self._work.spend((own.count("&") + own.count(",") + 1) * len(outer))
        parts = re.findall(r"(?:\([^()]*+\)|[^,])++", own)
        return ",".join((part if "&" in part else f"& {part}").replace("&", f":is({outer})") for part in parts)

    def _applies(self, rule: Token) -> bool:
        if rule.lower_at_keyword == "media":
            return media_applies(rule.prelude, self._viewport)
        return (
            holds(rule.prelude, self._supports)
            if rule.lower_at_keyword == "supports"
            else bool(rule.lower_at_keyword == "layer")
        )

    def _supports(self, declaration: str) -> bool:
        name, _, value = (part.strip() for part in declaration.partition(":"))
        with suppress(Unsupported):
            return (
                for_resvg(name, value, self._work) is not None
                if name in COLOURS
                else not name.startswith(("-moz-", "-ms-"))
            )
        return False

    def _compiled(self, selectors: str) -> list[Any]:
        """Compiles a rule's selectors.

        As in a browser, one invalid selector voids its rule.
        """
        self._work.spend((selectors.count(",") + 1) * _STEPS_A_SELECTOR)
        tokens = tokens_of(selectors, self._work)
        try:
            parsed = list(cssselect2.parser.parse(tokens))
            spend_on_searches(tokens, self._work)
            compiled = [cssselect2.compiler.CompiledSelector(each) for each in parsed]
        except (
            cssselect2.SelectorError,
            NotImplementedError,
            SyntaxError,
            RecursionError,
            AttributeError,
            StopIteration,
        ):
            return []
        steps = 2 + len(selectors) // len(compiled) // 20
        counts_siblings = selectors.lower().count("-of-type")

        def counted(test: Any) -> Any:
            def run(node: _Node) -> Any:
                self._work.spend(steps + counts_siblings * len(node.etree_siblings) // 8)
                return test(node)

            return run

        for selector in compiled:
            selector.test = counted(selector.test)
        return [selector for selector in compiled if selector.pseudo_element is None]
