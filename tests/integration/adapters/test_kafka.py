"""What only Kafka has: partitions, a group that drops members, TLS, SASL and rights on topics."""

import asyncio
import os
from contextlib import aclosing
from unittest.mock import patch

import pytest
import trustme
from aiokafka import AIOKafkaClient
from aiokafka.admin import NewTopic
from cryptography.hazmat.primitives import serialization

from cli.server.doctor.advice import advice_on
from common.adapters.kafka import consumer
from common.errors import Unavailable, WrongConfiguration
from tests.support.chaos.servers import free_set
from tests.support.servers.brokers import QUEUES, KafkaQueues, own_queues
from tests.support.servers.deliveries import consuming, job_of, send, take, until, until_depths
from tests.support.servers.sockets import free_port

pytestmark = pytest.mark.slow

PASSWORD = "secret"


@pytest.fixture
async def queues(settings):
    async with own_queues("kafka", settings) as own:
        yield own


async def test_a_worker_without_a_partition_helps_with_a_backlog(queues):
    async with queues.admin() as admin:
        await admin.create_topics([NewTopic(f"{queues.name}.{queue}", 1, 1) for queue in QUEUES])
    workers = [queues.open() for _ in range(4)]
    streams = [worker.deliveries(1) for worker in workers]
    taking = asyncio.gather(*map(take, streams))
    try:
        await until(lambda: all(worker.is_receiving for worker in workers), "all to join")
        jobs = await send(workers[0], count=20)
        assert {job_of(delivery) for delivery in await taking} <= set(jobs)
    finally:
        await asyncio.gather(*(stream.aclose() for stream in streams))


async def test_a_long_render_neither_ends_the_membership_nor_fetches_the_whole_backlog(queues, monkeypatch):
    monkeypatch.setattr(consumer, "POLL_SECONDS", 600)
    monkeypatch.setitem(consumer.MEMBERSHIP, "max_poll_interval_ms", 1000)
    queue = queues.open()
    jobs = {job for _ in range(30) for job in await send(queue, count=100)}

    async def members():
        async with queues.admin() as admin:
            [response] = await admin.describe_consumer_groups([queues.name])
        return [member["member_id"] for member in response.to_object()["groups"][0]["members"]]

    async with aclosing(queue.deliveries(1)) as deliveries:
        jobs.remove(job_of(await take(deliveries)))
        [member_id] = await members()
        await asyncio.sleep(3)  # the render
        assert await members() == [member_id]
        [member] = queue._members
        assert member._fetched.lengths()["normal"] < 2500
        while jobs:
            jobs.remove(job_of(await take(deliveries)))


async def test_no_client_keeps_a_connection_idle_for_as_long_as_azure_allows(queues):
    with patch.object(AIOKafkaClient, "__init__", autospec=True, side_effect=AIOKafkaClient.__init__) as created:
        async with consuming(queues.open()):
            pass
    limits = [
        call.kwargs[name]
        for call in created.call_args_list
        for name in ("connections_max_idle_ms", "metadata_max_age_ms")
    ]
    assert max(limits) < 240_000
    # A NAT may allow only two minutes.
    assert max(call.kwargs["connections_max_idle_ms"] for call in created.call_args_list) < 120_000


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    """A Kafka of its own, on which the account `app` may do everything, and `guest` nothing.

    Yields settings by protocol.
    """
    folder = tmp_path_factory.mktemp("kafka")
    ca = trustme.CA()
    ca.cert_pem.write_to_path(folder / "ca.pem")
    certificate = ca.issue_cert("127.0.0.1")
    key = serialization.load_pem_private_key(certificate.private_key_pem.bytes(), None)
    pkcs8 = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    (folder / "server.pem").write_bytes(pkcs8 + certificate.cert_chain_pems[0].bytes())
    with free_set() as taken:
        ports = {"PLAINTEXT": taken.port("kafka"), "CONTROLLER": taken.port("kafka") + 1}
        ports |= {protocol: free_port() for protocol in ("SSL", "MUTUAL_SSL", "SASL_SSL", "SASL_PLAINTEXT")}
        taken.do("down", "--purge", "kafka")
        accounts = " ".join(f"--add-scram SCRAM-SHA-{bits}=[name=app,password=secret]" for bits in (256, 512))
        try:
            with patch.dict(os.environ, KAFKA_PROPERTIES=properties(ports, folder), KAFKA_FORMAT_OPTIONS=accounts):
                taken.do("up", "kafka")
            yield {
                protocol: {
                    "kafka_brokers": f"127.0.0.1:{port}",
                    "kafka_tls": "SSL" in protocol,
                    "tls_ca_file": folder / "ca.pem",
                }
                for protocol, port in ports.items()
            }
        finally:
            taken.do("down", "--purge", "kafka")


def properties(ports, folder):
    protocols = {"CONTROLLER": "PLAINTEXT", "MUTUAL_SSL": "SSL"}
    lines = [
        "listeners=" + ",".join(f"{protocol}://127.0.0.1:{port}" for protocol, port in ports.items()),
        "listener.security.protocol.map=" + ",".join(f"{name}:{protocols.get(name, name)}" for name in ports),
        "ssl.keystore.type=PEM",
        f"ssl.keystore.location={folder / 'server.pem'}",
        "ssl.truststore.type=PEM",
        f"ssl.truststore.location={folder / 'ca.pem'}",
        "listener.name.mutual_ssl.ssl.client.auth=required",
        "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
        "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256",
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users=User:ANONYMOUS;User:app",
    ]
    modules = dict.fromkeys(("scram-sha-256", "scram-sha-512"), "scram.ScramLoginModule required")
    modules["plain"] = 'plain.PlainLoginModule required user_app="secret" user_guest="secret"'
    lines += [
        f"listener.name.{listener}.{mechanism}.sasl.jaas.config=org.apache.kafka.common.security.{module};"
        for listener in ("sasl_ssl", "sasl_plaintext")
        for mechanism, module in modules.items()
    ]
    return "\n".join(lines)


@pytest.fixture
async def connect(secured):
    queues = KafkaQueues(secured["PLAINTEXT"]["kafka_brokers"], "images")
    yield lambda protocol, **settings: queues.open(**secured[protocol] | settings)
    await queues.close()


def account(mechanism="PLAIN", name="app", password=PASSWORD):
    return {"kafka_username": name, "kafka_password": password, "kafka_sasl_mechanism": mechanism}


@pytest.mark.parametrize(
    ("protocol", "given"),
    [
        ("SSL", {}),
        ("SASL_SSL", account()),
        ("SASL_SSL", account("SCRAM-SHA-512")),
        ("SASL_PLAINTEXT", account("SCRAM-SHA-256")),
    ],
)
async def test_a_job_arrives_with_tls_and_sasl(connect, protocol, given):
    queue = connect(protocol, **given)
    async with consuming(queue) as arrived:
        jobs = await send(queue)
        await until(lambda: jobs[0] in arrived, "the job")
    await until_depths(queue)


@pytest.mark.parametrize(
    ("protocol", "given", "words", "advice"),
    [
        ("SSL", {"tls_ca_file": None}, "CERTIFICATE_VERIFY_FAILED", "TLS_CA_FILE"),
        ("SSL", {"kafka_tls": False}, "responds in TLS", "KAFKA_TLS=true"),
        ("PLAINTEXT", {"kafka_tls": True}, "during the TLS handshake", "its TLS port"),
        ("MUTUAL_SSL", {}, "ALERT", "the client's certificate"),
        ("SASL_SSL", {}, "without SASL", "Set KAFKA_USERNAME"),
        ("SSL", account(), "IllegalSaslState", "unset KAFKA_USERNAME"),
        ("SASL_PLAINTEXT", account("SCRAM-SHA-512"), "UnsupportedSaslMechanism", "Set KAFKA_SASL_MECHANISM"),
        ("SASL_SSL", account(password="not-to-be-told"), "Authentication failed", "KAFKA_PASSWORD"),
        ("SASL_SSL", account("SCRAM-SHA-256", password="not-to-be-told"), "Authentication failed", "KAFKA_PASSWORD"),
    ],
)
async def test_a_refused_connection_says_why(connect, protocol, given, words, advice):
    with pytest.raises(Unavailable) as caught:
        await connect(protocol, **given).check()
    assert words in caught.value.reason
    assert advice in advice_on(caught.value.reason, caught.value.diagnosis)
    assert "not-to-be-told" not in caught.value.reason


async def test_a_rewritten_password_is_taken_after_a_refusal(connect, tmp_path, monkeypatch):
    file = tmp_path / "password"
    file.write_text("outdated")
    monkeypatch.setenv("KAFKA_PASSWORD_FILE", str(file))
    queue = connect("SASL_SSL", kafka_username="app", kafka_sasl_mechanism="SCRAM-SHA-256")
    file.write_text(PASSWORD)

    with pytest.raises(Unavailable):
        await queue.check()

    async with consuming(queue) as arrived:
        jobs = await send(queue)
        await until(lambda: jobs[0] in arrived, "the job")


async def test_a_certificate_for_another_host_is_refused(connect, secured):
    with pytest.raises(Unavailable) as caught:
        await connect("SSL", kafka_brokers=secured["SSL"]["kafka_brokers"].replace("127.0.0.1", "localhost")).check()
    assert "Hostname mismatch" in caught.value.reason


async def test_topics_that_may_not_be_created_are_named(connect):
    queue = connect("SASL_SSL", kafka_topic="thumbs", **account(name="guest"))
    for call in (queue.check, lambda: take(queue.deliveries(1))):
        with pytest.raises(
            WrongConfiguration, match=r"KAFKA_TOPIC: .* thumbs.dead, thumbs.high, thumbs.low, thumbs.normal"
        ):
            await call()
    with pytest.raises(Unavailable):
        await send(queue)
