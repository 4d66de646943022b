"""Everything that a chaos run does to a running system, as a table, and the random order it is done in.

A fault begins, stays for its time and ends; ending it starts again what it has ended, and makes reachable what it has
cut off. Two at most are there at a time, and never two of one part of the system, so that none ends another's. The same
seed gives the same faults at the same times. What a run cannot do to itself is tested elsewhere in this folder: full
disks, steps of the clock.
"""

import itertools
import random
from collections.abc import Iterator
from dataclasses import dataclass

from tests.support.chaos import deeds
from tests.support.chaos.deeds import Begin, gateway, responses_lost, server, server_paused, way, worker
from tests.support.chaos.proxy import Proxy
from tests.support.chaos.servers import Server

# Between the beginnings of two faults, in seconds; sometimes two begin at nearly the same time.
PAUSE = (6.0, 16.0)
PAIRED = 0.25
PAIR_PAUSE = (0.2, 2.0)
FIRST_AT = 3.0
# The kills during first requests have a schedule of their own, because even a short run should have each.
FIRST_KILL_AT = 1.0
KILL_PAUSE = 17.0
# At the end of a run none begins.
CALM_SECONDS = 8.0

ONCE = (0.0, 0.0)
SHORT = (1.0, 4.0)
LONG = (4.0, 8.0)
SLOW_SECONDS = 0.25
SLOW_BYTES = 100_000.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Fault:
    """A fault that a chaos run can cause.

    `part` of the system is befallen, for `seconds` (from, to).

    `begin` → how it ends.
    """

    name: str
    part: str
    seconds: tuple[float, float]
    begin: Begin


@dataclass(frozen=True, slots=True, kw_only=True)
class Planned:
    """A fault with its place in a run's schedule.

    `at` and `seconds`: when it begins after the start, and how long it stays.

    `seed`: of what it leaves to chance.
    """

    at: float
    seconds: float
    fault: Fault
    seed: int


def _slow(proxy: Proxy) -> None:
    proxy.delay(SLOW_SECONDS)


def _thin(proxy: Proxy) -> None:
    proxy.throttle(SLOW_BYTES)


def _stalling(proxy: Proxy) -> None:
    proxy.stall(share=0.02, seconds=5)


FAULTS = [
    Fault(name=name, part=part, seconds=seconds, begin=begin)
    for part, of_part in {
        "gateway": [
            ("gateway killed", SHORT, gateway(deeds.kill)),
            ("gateway told to stop under load", SHORT, gateway(deeds.terminate)),
            ("gateway paused", LONG, gateway(deeds.pause)),
            ("gateway kills itself in an upload or a deletion", LONG, gateway(deeds.crash_at(deeds.GATEWAY_POINTS))),
        ],
        "worker": [
            ("worker killed", SHORT, worker(deeds.kill)),
            ("worker told to stop under load", SHORT, worker(deeds.terminate)),
            ("worker paused for longer than its lease", LONG, worker(deeds.pause)),
            ("worker kills itself in the middle of a job", LONG, worker(deeds.crash_at(deeds.WORKER_POINTS))),
            ("all workers killed", SHORT, deeds.kill_all_workers),
            ("renders' child processes killed", ONCE, deeds.kill_renderers),
        ],
        "rabbitmq": [
            ("RabbitMQ restarted", SHORT, server("rabbitmq", Server.stop)),
            ("RabbitMQ killed", SHORT, server("rabbitmq", Server.kill)),
            ("RabbitMQ paused", LONG, server_paused("rabbitmq")),
            ("RabbitMQ wiped", SHORT, deeds.wipe_rabbitmq),
            ("RabbitMQ's disk alarm", LONG, deeds.alarm("set_disk_free_limit", "1000000GB", deeds.DISK_LIMIT)),
            ("RabbitMQ's memory alarm", LONG, deeds.alarm("set_vm_memory_high_watermark", "0", deeds.MEMORY_LIMIT)),
            ("queues purged", ONCE, deeds.each_queue("purge_queue")),
            ("queues deleted, consumers cancelled", ONCE, deeds.each_queue("delete_queue")),
            ("connections to RabbitMQ closed by an operator", ONCE, deeds.close_rabbitmq_connections),
            ("messages duplicated", ONCE, deeds.duplicate_messages),
            ("RabbitMQ cut off", LONG, way("rabbitmq", Proxy.cut)),
            ("connections to RabbitMQ reset", ONCE, way("rabbitmq", Proxy.reset)),
            ("RabbitMQ silent", LONG, way("rabbitmq", Proxy.freeze)),
            ("RabbitMQ's confirms lost", SHORT, responses_lost("rabbitmq")),
            ("RabbitMQ slow", LONG, way("rabbitmq", _slow)),
        ],
        "kafka": [
            ("Kafka restarted", SHORT, server("kafka", Server.stop)),
            ("Kafka killed", SHORT, server("kafka", Server.kill)),
            ("Kafka paused", LONG, server_paused("kafka")),
            ("Kafka wiped", SHORT, deeds.wipe_kafka),
            ("topics deleted", ONCE, deeds.delete_topics),
            ("messages duplicated", ONCE, deeds.duplicate_messages),
            ("Kafka cut off", LONG, way("kafka", Proxy.cut)),
            ("connections to Kafka reset", ONCE, way("kafka", Proxy.reset)),
            ("Kafka silent", LONG, way("kafka", Proxy.freeze)),
            ("Kafka's answers lost", SHORT, responses_lost("kafka")),
            ("Kafka slow", LONG, way("kafka", _slow)),
        ],
        "redis": [
            ("Redis restarted", SHORT, server("redis", Server.stop)),
            ("Redis killed", SHORT, server("redis", Server.kill)),
            ("Redis flushed", ONCE, deeds.flush_redis),
            ("Redis cut off", LONG, way("redis", Proxy.cut)),
            ("Redis silent", LONG, way("redis", Proxy.freeze)),
            ("Redis slow", LONG, way("redis", _slow)),
        ],
        "postgres": [
            ("PostgreSQL restarted", SHORT, server("postgres", Server.stop)),
            ("PostgreSQL killed", SHORT, server("postgres", Server.kill)),
            ("PostgreSQL paused", LONG, server_paused("postgres")),
            ("sessions of PostgreSQL ended", ONCE, deeds.end_sessions),
            ("PostgreSQL out of connections", LONG, deeds.take_all_connections),
            ("table locked", LONG, deeds.lock_table),
            ("PostgreSQL cut off", LONG, way("postgres", Proxy.cut)),
            ("PostgreSQL silent", LONG, way("postgres", Proxy.freeze)),
            ("PostgreSQL's answers lost", SHORT, responses_lost("postgres")),
            ("PostgreSQL slow", LONG, way("postgres", _slow)),
        ],
        "minio": [
            ("MinIO restarted", SHORT, server("minio", Server.stop)),
            ("MinIO killed", SHORT, server("minio", Server.kill)),
            ("MinIO paused", LONG, server_paused("minio")),
            ("MinIO cut off", LONG, way("minio", Proxy.cut)),
            ("connections to MinIO reset", ONCE, way("minio", Proxy.reset)),
            ("MinIO answers 503", LONG, way("minio", Proxy.respond_503)),
            ("MinIO's answers lost", SHORT, responses_lost("minio")),
            ("MinIO slow", LONG, way("minio", _thin)),
        ],
        "keycloak": [
            ("Keycloak cut off", LONG, way("keycloak", Proxy.cut)),
            ("Keycloak silent", LONG, way("keycloak", Proxy.freeze)),
            ("Keycloak answers 503", LONG, way("keycloak", Proxy.respond_503)),
        ],
    }.items()
    for name, seconds, begin in of_part
]
# In a cloud, the services are far, and often only some connections fail.
DISTANCE_SECONDS = {"minio": 0.05, "postgres": 0.002, "rabbitmq": 0.002, "kafka": 0.002, "redis": 0.001}
OF_A_CLOUD = [
    Fault(
        name="PostgreSQL fails over, and the old primary is read-only",
        part="postgres",
        seconds=LONG,
        begin=deeds.fail_over,
    ),
    Fault(name="MinIO stalls some calls", part="minio", seconds=LONG, begin=way("minio", _stalling)),
    *(
        Fault(name=f"old connections to {part} silent", part=part, seconds=ONCE, begin=way(part, Proxy.silence_old))
        for part in (*DISTANCE_SECONDS, "keycloak")
    ),
]
OF_REDIS_AS_BROKER = [
    Fault(name=name, part="redis", seconds=seconds, begin=begin)
    for name, seconds, begin in [
        ("Redis paused", LONG, server_paused("redis")),
        ("Redis evicts everything", LONG, deeds.redis_full("allkeys-lru")),
        ("Redis full", LONG, deeds.redis_full("noeviction")),
        ("messages duplicated", ONCE, deeds.duplicate_messages),
        ("connections to Redis reset", ONCE, way("redis", Proxy.reset)),
        ("Redis's answers lost", SHORT, responses_lost("redis")),
    ]
]
SICK_WORKER = Fault(
    name="worker with a wrong password", part="sick worker", seconds=(12, 12), begin=deeds.add_sick_worker
)
# One process is the gateway and the worker.
OF_SERVE = [
    Fault(name=name, part=part, seconds=seconds, begin=begin)
    for name, part, seconds, begin in [
        ("server killed", "gateway", SHORT, gateway(deeds.kill)),
        ("server told to stop under load", "gateway", SHORT, gateway(deeds.terminate)),
        ("server paused for longer than a lease", "gateway", LONG, gateway(deeds.pause)),
        (
            "server kills itself in an upload or a deletion",
            "gateway",
            LONG,
            gateway(deeds.crash_at(deeds.GATEWAY_POINTS)),
        ),
        ("server kills itself in the middle of a job", "gateway", LONG, gateway(deeds.crash_at(deeds.WORKER_POINTS))),
        ("renders' child processes killed", "gateway", ONCE, deeds.kill_renderers),
        ("database locked by another program", "sqlite", LONG, deeds.lock_sqlite),
    ]
]


def faults_of_serve(pictures: str, *, cloud: bool) -> list[Fault]:
    """Returns the faults that apply to `serve`.

    `pictures`: folder or bucket.
    """
    return OF_SERVE + [fault for fault in FAULTS + OF_A_CLOUD * cloud if fault.part == "minio" and pictures == "bucket"]


def faults_with(broker: str, *, only_broker: bool, cloud: bool) -> list[Fault]:
    unused = {"rabbitmq", "kafka"} - {broker}
    faults = FAULTS + OF_A_CLOUD * cloud + (OF_REDIS_AS_BROKER if broker == "redis" else [])
    return [fault for fault in faults if (fault.part == broker if only_broker else fault.part not in unused)]


def make_schedule(seed: int, seconds: float, faults: list[Fault], stretch: float = 1) -> Iterator[Planned]:
    """Every kind once, in random order, and again from the beginning.

    `stretch`: multiplies the pauses.

    The faults of a cloud come first, so that a run of two minutes has them all.
    """
    dice = random.Random(f"faults {seed}")
    at = FIRST_AT
    deck: list[Fault] = []
    while at < seconds - CALM_SECONDS:
        if not deck:
            deck = sorted(dice.sample(faults, len(faults)), key=OF_A_CLOUD.__contains__)
        fault = deck.pop()
        yield Planned(at=at, seconds=dice.uniform(*fault.seconds), fault=fault, seed=dice.randrange(1 << 32))
        at += stretch * dice.uniform(*(PAIR_PAUSE if dice.random() < PAIRED else PAUSE))


def sick_workers(seconds: float) -> Iterator[Planned]:
    """One in every two minutes, so that even a short run has it."""
    for at in range(40, int(seconds - CALM_SECONDS), 120):
        yield Planned(at=at, seconds=SICK_WORKER.seconds[0], fault=SICK_WORKER, seed=0)


def in_turn(seed: int, seconds: float, kills: list[Fault]) -> Iterator[Planned]:
    """One after the other, with the same pause between them."""
    dice = random.Random(f"kills {seed}")
    for at, fault in zip(itertools.count(FIRST_KILL_AT, KILL_PAUSE), itertools.cycle(kills)):
        if at >= seconds - CALM_SECONDS:
            return
        yield Planned(at=at, seconds=dice.uniform(*fault.seconds), fault=fault, seed=dice.randrange(1 << 32))
