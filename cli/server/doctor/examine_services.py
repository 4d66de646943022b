"""Examines the services that every installation needs: the database, the object store, the queue and the cache.

Each `examine_…` function gives one line of `doctor`'s output. `ports` has the connections to the services. A function
simply lets the error of an unavailable service propagate: its caller, `examine`, turns that into a failed finding.
"""

from datetime import UTC, datetime, timedelta

from cli.one_process.check_objects import check_objects
from cli.server.doctor.advice import ADVICE, CONNECTIONS_ADVICE
from cli.server.doctor.finding import Finding, Grade
from cli.server.doctor.try_store import try_store
from common.errors import NotMigrated
from common.ports import Ports
from worker.upkeep.check_originals import ORIGINALS_LOST, are_originals_lost

# How far the clocks may differ. Jobs are timed by the database's clock, but tokens expire by this machine's.
CLOCK_TOLERANCE = timedelta(seconds=2)
# Workers look for due images every second, so an image that is overdue by this much means that no worker is looking.
OVERDUE_SECONDS = 60.0
# Warn if fewer connections than this, or less than a tenth of the database's limit, are free.
MIN_FREE_CONNECTIONS = 5
# How long a synchronous standby may take to confirm a commit.
STANDBY_SECONDS = 5.0
# Warn of a snapshot that is this many transactions old, which is some thousands of jobs. PostgreSQL keeps their dead
# rows for the snapshot, and a worker has to skip them all whenever it takes a job.
OLD_SNAPSHOT_TRANSACTIONS = 20_000


async def examine_database(ports: Ports) -> Finding:
    """Checks that the database responds, and reports the worst of the faults that slow or block it."""
    await ports.images.check()
    standby = await ports.health.probe_standby(STANDBY_SECONDS)
    if standby and not standby.confirms:
        return Finding(
            level=Grade.FAILED,
            detail=(
                "responds, but commits hang: "
                f"they wait for a synchronous standby ({standby.names}), which doesn't confirm them"
            ),
            advice="Start the standby, or repair its network. If it was promoted, let POSTGRES_URL lead to it. "
            "If it is gone for good, change PostgreSQL's synchronous_standby_names.",
        )

    # A finding has room for one fault, so these are ordered from the most harmful to the least.
    for check in (_check_free_connections, _check_oldest_snapshot, _check_search_index):
        warning = await check(ports)
        if warning:
            return warning

    detail = "responds, and is migrated to this program's revision or a later one"
    if standby:
        detail += f"; commits wait for a synchronous standby ({standby.names}), which confirms them"
    return Finding(detail=detail)


async def _check_free_connections(ports: Ports) -> Finding | None:
    usage = await ports.health.connection_usage()
    if not usage:
        return None
    used, allowed = usage
    if allowed - used >= max(MIN_FREE_CONNECTIONS, allowed / 10):
        return None
    detail = f"responds, but {used} of its {allowed} connections are in use"
    return Finding(level=Grade.WARNING, detail=detail, advice=CONNECTIONS_ADVICE)


async def _check_oldest_snapshot(ports: Ports) -> Finding | None:
    """Warns of a database session with a long-running transaction.

    Such a session can delay the delivery of events, and keeps PostgreSQL from removing dead rows.
    """
    session = await ports.images.oldest_snapshot()
    if not session:
        return None
    if session.delays_events:
        harm = "an open transaction, which has held events back for over a minute"
    elif session.age_transactions >= OLD_SNAPSHOT_TRANSACTIONS:
        harm = f"kept a snapshot open for {session.age_transactions:,} transactions, which slows uploads and workers"
    else:
        return None
    application = session.application or "unnamed"
    return Finding(
        level=Grade.WARNING,
        detail=f"responds, but session {session.pid} ({application}, role {session.role}) has {harm}",
        advice="Let a backup finish. For a replica, end its long query. "
        f"Otherwise, end the session as PostgreSQL's administrator: SELECT pg_terminate_backend({session.pid})",
    )


async def _check_search_index(ports: Ports) -> Finding | None:
    if await ports.health.has_search_index():
        return None
    return Finding(
        level=Grade.WARNING,
        detail="responds, but has no search index, so searches read every image",
        advice="Run as the database's owner: image-processor migrate. "
        "It builds the index, or says what the database lacks.",
    )


async def examine_clock(ports: Ports) -> Finding:
    """Compares the database's clock with this machine's.

    The local time is read before and after the query, so that a slow query isn't mistaken for a wrong clock.
    """
    before = datetime.now(UTC)
    database_time = await ports.upkeep.now()
    after = datetime.now(UTC)

    if database_time > after + CLOCK_TOLERANCE:
        difference = f"{(database_time - after).total_seconds():.1f} s ahead of"
    elif database_time < before - CLOCK_TOLERANCE:
        difference = f"{(before - database_time).total_seconds():.1f} s behind"
    else:
        return Finding(detail="the database's and this machine's agree")
    return Finding(
        level=Grade.WARNING,
        detail=f"the database's clock is {difference} this machine's",
        advice="Set both clocks by NTP. Leases and retries use the database's clock, and tokens this machine's.",
    )


async def examine_object_store(ports: Ports) -> Finding:
    await try_store(ports.blobs)
    return Finding(detail="stores, returns, lists, copies and deletes objects")


async def examine_pictures(ports: Ports) -> Finding:
    """Checks on a sample that the object store has the files of the database's images."""
    await ports.images.check()  # A database that isn't migrated has no tables to sample.
    sample = await check_objects(ports)
    losses = [ORIGINALS_LOST] if await are_originals_lost(ports) else []
    if sample.lost:
        losses.append(
            f"the store lacks the files of {len(sample.lost)} of {sample.checked} sampled images, "
            f"such as {sample.lost[0]}"
        )
    if losses:
        advice = (
            "Are the buckets' names, S3_PREFIX and the endpoint those that the images were stored with, "
            "or is the right folder mounted? "
            "If they are, make lost results again and list lost originals: image-processor verify --repair"
        )
        return Finding(level=Grade.FAILED, detail="; ".join(losses), advice=advice)
    if sample.has_only_objects:
        advice = (
            "Is this the right database? Check POSTGRES_URL or --data. "
            "If the pictures are another service's, set S3_PREFIX."
        )
        return Finding(
            level=Grade.WARNING, detail="the store has pictures, but the database has no image", advice=advice
        )
    if not sample.checked:
        return Finding(
            detail="found no finished upload to check; if there should be some, check POSTGRES_URL or --data"
        )
    return Finding(detail=f"the store has the files of every sampled image ({sample.checked})")


async def examine_queue(ports: Ports) -> Finding:
    """Checks that the message broker responds, and warns of dead letters: messages that it has given up delivering."""
    await ports.queue.check()
    if ports.gauge is None:  # This broker can't count its messages.
        return Finding(detail="responds")
    depths = await ports.gauge.depths()
    waiting = ", ".join(f"{count} {name}" for name, count in depths.items() if name != "dead")
    dead_count = depths["dead"]
    # RabbitMQ also keeps the messages of failed images. Some other brokers set aside only unreadable messages.
    keeps_failed_images = ports.dead_letters is not None
    if dead_count and not keeps_failed_images:
        detail = f"{dead_count} messages that no worker could read were set aside (waiting: {waiting})"
        advice = "Does another program write to the queues? docs/operations/brokers.md says how to read the messages."
        return Finding(level=Grade.WARNING, detail=detail, advice=advice)
    if dead_count:
        detail = f"images.dead holds {dead_count} messages of failed images (waiting: {waiting})"
        advice = "See which images failed: image-processor failed list. Then purge images.dead in RabbitMQ's console."
        return Finding(level=Grade.WARNING, detail=detail, advice=advice)
    return Finding(detail=f"responds, and has the right queues (waiting: {waiting})")


async def examine_backlog(ports: Ports) -> Finding:
    """Counts the unfinished images, and warns if no worker takes care of those that are due."""
    try:
        await ports.images.check()
    except NotMigrated:
        return Finding(
            level=Grade.FAILED, detail="can't be read until the database is migrated", advice=ADVICE["backlog"]
        )
    backlog = await ports.health.backlog()
    waiting = ", ".join(
        f"{count} {status}{_since_text(backlog.oldest_seconds[status])}" for status, count in backlog.images.items()
    )
    if backlog.overdue_seconds > OVERDUE_SECONDS:
        return Finding(
            level=Grade.WARNING,
            detail=(
                f"images have been due for {backlog.overdue_seconds:.0f} s, "
                f"and no worker puts them on the queue ({waiting})"
            ),
            advice="Is a worker running, and can it reach the database and the queue?",
        )
    return Finding(detail=waiting)


def _since_text(age_seconds: float) -> str:
    """Turns the age of the oldest image into a suffix such as " since 2026-03-01 12:00:00 UTC", or "" for age 0."""
    if not age_seconds:
        return ""
    uploaded_at = datetime.now(UTC) - timedelta(seconds=age_seconds)
    return f" since {uploaded_at:%Y-%m-%d %H:%M:%S} UTC"


async def examine_cache(ports: Ports) -> Finding:
    await ports.cache.check()
    return Finding(detail="responds, and takes entries")


async def examine_identity_provider(ports: Ports) -> Finding:
    await ports.tokens.check()
    return Finding(detail="the realm's keys are known")
