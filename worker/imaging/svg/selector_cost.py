"""Counts the work of compiling CSS selectors, before it is done.

cssselect2 writes each search among ancestors, siblings or descendants as an `any(…)` around the test so far. Python
compiles what is inside an `any(…)` twice, so each search doubles the work.
"""

from worker.imaging.svg.css import Token, Work

_STEPS_A_TOKEN = 15
_WITHOUT_SEARCH = ("is", "not", "where")


def spend_on_searches(selectors: list[Token], work: Work) -> int:
    """Spends the steps that the selectors' searches add, and returns how many tokens get compiled.

    Raises TooLarge.
    """

    def doubled(tokens: int) -> int:
        work.spend(tokens * _STEPS_A_TOKEN)
        return 2 * tokens

    finished = 0
    current = 0
    follows_space = False
    follows_combinator = True
    for part in selectors:
        if part.type == "whitespace":
            follows_space = True
            continue
        is_combinator = part in (",", ">", "+", "~")
        is_descendant = follows_space and not follows_combinator and not is_combinator
        if part == ",":
            finished += current
            current = 0
        elif part == "~" or is_descendant:
            current = doubled(current)
        if part.type == "function":
            inner = spend_on_searches(part.arguments, work)
            current += inner if part.lower_name in _WITHOUT_SEARCH else doubled(inner)
        current += 1
        follows_space = False
        follows_combinator = is_combinator
    return finished + current
