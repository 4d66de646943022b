"""What a PostgreSQL URL asks of TLS and of the driver."""

import random
import ssl
from urllib.parse import parse_qsl, urlencode

import pytest
import trustme

from common.adapters.sql.connections.postgres_url import TCP_OPTIONS, WITHOUT_EFFECT, read_url
from common.errors import WrongConfiguration

SERVER = "postgresql://u:p@db.internal/d"


@pytest.mark.parametrize("mode", ["", "&sslmode=require", "&sslmode=verify-ca", "&sslmode=verify-full"])
def test_the_systems_cas_come_with_a_check_of_the_name(mode, tmp_path, monkeypatch):
    trustme.CA(organization_name="of the system").cert_pem.write_to_path(tmp_path / "system.pem")
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "system.pem"))

    read = read_url(f"{SERVER}?sslrootcert=system{mode}", tmp_path / "not-this.pem")

    assert (read.dsn, read.tls.verify_mode, read.tls.check_hostname) == (
        f"{SERVER}?sslmode=verify-full",
        ssl.CERT_REQUIRED,
        True,
    )
    assert "of the system" in str(read.tls.get_ca_certs())
    assert read_url(f"{SERVER}?sslrootcert=system&sslcert=/c.pem{mode}", None).dsn.endswith("/system.pem")


@pytest.mark.parametrize(
    "query",
    ["channel_binding=require", "gssencmode=require&sslmode=prefer", "ssl=true", "ssl=require", "sslmode=no-verify"],
)
def test_a_url_that_asks_for_protection_never_connects_in_plain_text(query):
    assert read_url(f"{SERVER}?{query}", None).dsn == f"{SERVER}?sslmode=require"


@pytest.mark.parametrize("query", ["channel_binding=require", "sslrootcert=system"])
def test_a_contradiction_is_refused(query):
    with pytest.raises(WrongConfiguration, match=query):
        read_url(f"{SERVER}?sslmode=disable&{query}", None)


@pytest.mark.parametrize(
    ("query", "prepares"), [("", None), ("pgbouncer=true", False), ("pgbouncer=true&prepared_statements=true", True)]
)
def test_the_url_may_decide_on_prepared_statements(query, prepares):
    assert read_url(f"{SERVER}?{query}", None).prepares is prepares


def test_the_server_gets_its_own_parameters_unchanged_and_no_others():
    chance = random.Random(1)
    accepted = 0
    names = [*TCP_OPTIONS, *WITHOUT_EFFECT, "connect_timeout", "keepalives", "channel_binding", "pgbouncer"]
    for _ in range(500):
        kept = {"application_name": "".join(chance.choices("a &=+%?#/é", k=6))}
        taken = {name: chance.choice(["", "0", "1", "-1", "²", "9" * 30, "prefer"]) for name in chance.sample(names, 4)}
        try:
            read = read_url(f"{SERVER}?{urlencode(taken | kept)}", None)
        except WrongConfiguration:
            continue
        accepted += 1
        assert dict(parse_qsl(read.dsn.partition("?")[2])) == kept
    assert 100 < accepted < 500
