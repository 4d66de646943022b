"""Reports whether deletions by age are paused, because the clock may be wrong or a rule is new."""

from collections.abc import Sequence

from cli.server.doctor.finding import Finding, Grade
from common.domain.images.retention_rule import CHECK_SETTING, RetentionRule, announce
from common.domain.wrong_clock import CHECK_CLOCK
from common.ports import Ports


async def examine_retention(ports: Ports, rules: Sequence[RetentionRule], *, has_one_clock: bool) -> Finding:
    """Warns during a pause, and also if a worker that started now would begin one."""
    now = await ports.upkeep.now()
    clock = await ports.upkeep.retention_clock() if has_one_clock else None
    if clock and (reason := clock.pause_reason(now)):
        return Finding(level=Grade.WARNING, detail=reason, advice=CHECK_CLOCK)

    reasons = []
    for rule in rules:
        announced = announce(rule, await ports.retention.announced_rule(rule.expiring), now)
        if now < announced.applies_from:
            reasons.append(announced.pause_reason(await ports.retention.count_due(announced)))
    if reasons:
        return Finding(level=Grade.WARNING, detail=". ".join(reasons), advice=CHECK_SETTING)
    return Finding(detail="retention and the trash aren't paused")
