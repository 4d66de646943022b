"""Do the periodic chores: the sweep, and deleting old images, audit entries, names, events, tickets and fetches.

One worker does each.
"""

import math
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from uuid import UUID

from common.domain.accounts.erasure import KEEP_ERASURES_FOR
from common.domain.images.image import TRASH_DAYS
from common.domain.images.retention_rule import CHECK_SETTING, Expiring, RetentionRule, announce
from common.domain.sources.fetch import FETCHES_KEPT, PURGES_KEPT
from common.domain.wrong_clock import CHECK_CLOCK, RetentionClock
from common.errors import Unavailable
from common.observability.telemetry import ROWS_WITHOUT_OBJECT, SWEEPS, log
from common.ports import Ports
from common.usecases.mark_store import ADVICE, Ownership, mark_store
from worker.upkeep.check_originals import ORIGINALS_LOST, are_originals_lost
from worker.upkeep.expire_images import empty_trash, expire_images
from worker.upkeep.expire_originals import expire_originals
from worker.upkeep.set_aside import review_set_aside
from worker.upkeep.sweep import sweep

EXPIRE_EVERY = timedelta(minutes=10)
WARN_OF_GRACE_EVERY = timedelta(hours=1)
# The sweep takes about 1.4 CPU ms for a row, in the worker and the store. That is 2 % of this.
SWEEP_INTERVAL_PER_ROW = timedelta(milliseconds=70)
FORGOTTEN_AT_ONCE = 1000
# How long an expired ticket is reported as expired. After that, it is unknown.
KEEP_TICKETS_FOR = timedelta(days=7)


@dataclass(frozen=True, slots=True, kw_only=True)
class UpkeepPolicy:
    """The operator's rules for what upkeep removes, and when.

    `grace`: how long an object must be superfluous before the sweep removes it.

    `retention_rules`: without any, images and their originals are kept for ever.
    `preset_marks`: the images that presets and DEFAULT_PROCESSING use as watermarks, which never expire.
    `keep_audit_for`: None keeps audit entries for ever.
    `paces_sweep`: a large library is swept less often than `sweep_every`.
    `has_one_clock`: the database runs in this process, so its clock can't confirm the time.
    `remembers_names`: False removes all stored names of people.
    """

    sweep_every: timedelta
    grace: timedelta
    keep_events_for: timedelta
    retention_rules: Sequence[RetentionRule] = ()
    trash_for: timedelta = timedelta(days=TRASH_DAYS)
    keep_audit_for: timedelta | None = None
    preset_marks: frozenset[UUID] = frozenset()
    paces_sweep: bool = False
    has_one_clock: bool = False
    remembers_names: bool = True


async def do_chores(ports: Ports, policy: UpkeepPolicy) -> None:
    """Does the chores that are due, except the sweep.

    If an outage ends a chore, it is done again when it is due next.
    """
    try:
        await ports.events.restore_order()
        if policy.has_one_clock:
            await _delete_unless_paused(ports, policy)
        else:
            await _apply_retention(ports, policy, datetime.now(UTC))
        if await ports.upkeep.claim_chore("events", EXPIRE_EVERY):
            for forget in (ports.events.forget_events, ports.upkeep.forget_deliveries):
                while await forget(policy.keep_events_for, FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
                    pass
            while await ports.paths.forget_paths(FETCHES_KEPT, PURGES_KEPT, FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
                pass
            await ports.accounts.forget_erasures(KEEP_ERASURES_FOR)
            while not policy.remembers_names and await ports.names.forget_names(FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
                pass
            await ports.reports.forget_reports()
            while await ports.tickets.forget_tickets(KEEP_TICKETS_FOR, FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
                pass
            # A large library is swept too rarely for an image that lacks its original.
            await review_set_aside(ports)
            if await are_originals_lost(ports):
                log.error(ORIGINALS_LOST, advice="To list the lost files, run: image-processor verify")
    except Unavailable as error:
        log.warning("upkeep postponed", service=error.service, reason=error.reason)


async def _delete_unless_paused(ports: Ports, policy: UpkeepPolicy) -> None:
    """Deletes old images and audit entries, unless the clock has just jumped far ahead."""
    now = await ports.upkeep.now()
    stored = await ports.upkeep.retention_clock()
    clock = stored.at(now) if stored else RetentionClock(now)
    if clock != stored:
        await ports.upkeep.set_retention_clock(clock)
    if reason := clock.pause_reason(now):
        if await ports.upkeep.claim_chore("clock warning", EXPIRE_EVERY):
            log.warning("deletions paused", reason=reason, advice=CHECK_CLOCK)
    elif await _apply_retention(ports, policy, now):
        await ports.upkeep.set_retention_clock(RetentionClock(now))


async def _apply_retention(ports: Ports, policy: UpkeepPolicy, now: datetime) -> bool:
    """Applies retention and empties the trash as of `now`, even if the clock jumps meanwhile.

    Returns whether the trash was due.
    """
    for rule in policy.retention_rules:
        is_turn = await ports.upkeep.claim_chore(f"expire {rule.expiring}", min(EXPIRE_EVERY, rule.age))
        if is_turn and await _has_grace_ended(ports, rule):
            await _apply_rule(ports, policy, rule, now)
    if is_due := await ports.upkeep.claim_chore("trash", min(EXPIRE_EVERY, policy.trash_for)):
        # A rule that is set again gets a new day of grace.
        await ports.retention.forget_rules(set(Expiring) - {rule.expiring for rule in policy.retention_rules})
        await empty_trash(ports, policy.trash_for, now=now)
        if policy.keep_audit_for is not None:
            await _expire_audit_entries(ports, policy.keep_audit_for, now)
        await _expire_names(ports, now)
        await _expire_rollback_files(ports, now - policy.trash_for)
    return is_due


async def _has_grace_ended(ports: Ports, rule: RetentionRule) -> bool:
    """Begins a day of grace if the rule is new or stricter. During that day, it logs how much is due."""
    now = await ports.upkeep.now()
    last = await ports.retention.announced_rule(rule.expiring)
    announced = announce(rule, last, now)
    if announced != last:
        has_lost_source = last is not None and rule.spares_less_than(last.rule)
        await ports.retention.record_rule(announced, walks_again=has_lost_source)
    if now >= announced.applies_from:
        return True
    if await ports.upkeep.claim_chore(f"grace of {rule.expiring}", WARN_OF_GRACE_EVERY) or announced != last:
        reason = announced.pause_reason(await ports.retention.count_due(announced))
        log.warning("retention waits for a day", reason=reason, advice=CHECK_SETTING)
    return False


async def _apply_rule(ports: Ports, policy: UpkeepPolicy, rule: RetentionRule, now: datetime) -> None:
    if rule.expiring is Expiring.IMAGES:
        await expire_images(ports, rule.age, policy.preset_marks, now=now)
        return
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    now = min(await ports.upkeep.now(), now)
    await expire_originals(ports, rule, policy.preset_marks, now - rule.age, now - policy.grace)


async def _expire_rollback_files(ports: Ports, before: datetime) -> None:
    """A rollback file still has the names of people who were erased since."""
    try:
        for rollback_file in await ports.upkeep.remove_rollback_files(before):
            log.info("old copy of the database removed", path=str(rollback_file))
    except Unavailable as error:
        log.warning("old copy of the database not removed", reason=error.reason)


async def _expire_names(ports: Ports, now: datetime) -> None:
    now = min(await ports.upkeep.now(), now)
    while await ports.names.expire_names(now, FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
        pass


async def _expire_audit_entries(ports: Ports, age: timedelta, now: datetime) -> None:
    # By the database's clock and by this process's, so that one wrong clock deletes nothing.
    before = min(await ports.upkeep.now(), now) - age
    while await ports.audit.forget_entries(before, FORGOTTEN_AT_ONCE) == FORGOTTEN_AT_ONCE:
        pass


async def sweep_if_due(ports: Ports, policy: UpkeepPolicy, pause: Callable[[float], Awaitable[bool]]) -> None:
    """This may take hours, with the grace."""

    async def pause_and_check(seconds: float) -> bool:
        # Another installation may have started meanwhile.
        return await pause(seconds) and await _owns_store(ports)

    try:
        every = policy.sweep_every
        if policy.paces_sweep:
            if not await ports.upkeep.claim_chore("size", EXPIRE_EVERY):
                return
            every = max(every, await ports.upkeep.estimated_rows() * SWEEP_INTERVAL_PER_ROW)
        if await ports.upkeep.claim_chore("sweep", every) and await _owns_store(ports):
            found = await sweep(ports, policy.grace, pause_and_check, trash_for=policy.trash_for)
            SWEEPS.labels("doubtful" if found.is_doubtful else "done").inc()
            if not found.is_doubtful:
                _set_metric(len(found.without_object), 2 * (every + policy.grace))
    except Unavailable as error:
        SWEEPS.labels("unavailable").inc()
        log.warning("sweep postponed", service=error.service, reason=error.reason)


async def _owns_store(ports: Ports) -> bool:
    if await mark_store(ports) is Ownership.OWN:
        return True
    SWEEPS.labels("doubtful").inc()
    log.error("nothing swept: another database uses the object store", advice=ADVICE)
    return False


def _set_metric(without_object: int, good_for: timedelta) -> None:
    """Sets the metric to NaN after `good_for`.

    Another worker may do the next sweep, and an old number would be wrong.
    """
    end = time.monotonic() + good_for.total_seconds()
    ROWS_WITHOUT_OBJECT.set_function(lambda: without_object if time.monotonic() < end else math.nan)
