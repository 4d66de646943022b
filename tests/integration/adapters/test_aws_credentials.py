"""AWS's chain of credentials, against one fake on loopback that stands for S3, STS and the metadata services."""

import json
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qs

import pytest
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from common.adapters.minio import MinioBlobStore
from common.errors import Unavailable
from common.ports.blob_store import Bucket
from tests.support.polling import eventually
from tests.support.servers.sockets import Server, http_response

pytestmark = pytest.mark.slow

ROLES = "/latest/meta-data/iam/security-credentials/"


class FakeAws:
    def __init__(self):
        self.key = "FIRST"
        self.minutes = 60
        self.is_unavailable = False
        self.issued = 0
        self.puts = []

    async def __call__(self, reader, writer):
        while True:
            line, *fields = (await reader.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
            headers = {name.lower(): value for name, value in (field.split(": ", 1) for field in fields)}
            body = await reader.readexactly(int(headers.get("content-length", 0)))
            response = None if self.is_unavailable else self.respond(line.split()[1], headers, parse_qs(body.decode()))
            writer.write(
                http_response("403 Forbidden") if response is None else http_response("200 OK", response.encode())
            )

    def respond(self, path, headers, form):
        if path.startswith("/raw-images/"):
            self.puts.append(headers)
            return ""
        if path == "/latest/api/token":
            return "of-the-instance"
        if headers.get("x-aws-ec2-metadata-token") == "of-the-instance":
            return "role" if path == ROLES else json.dumps(self.issue("Token"))
        if path == "/container" and headers.get("authorization") == "identity":
            return json.dumps(self.issue("Token"))
        if form.get("WebIdentityToken") == ["identity"]:
            fields = "".join(f"<{name}>{value}</{name}>" for name, value in self.issue("SessionToken").items())
            result = "AssumeRoleWithWebIdentityResult"
            return f"<Response><{result}><Credentials>{fields}</Credentials></{result}></Response>"
        return None

    def issue(self, token):
        self.issued += 1
        end = f"{datetime.now(UTC) + timedelta(minutes=self.minutes):%Y-%m-%dT%H:%M:%SZ}"
        return {"AccessKeyId": self.key, "SecretAccessKey": "secret", token: f"session-{self.key}", "Expiration": end}


@pytest.fixture
async def aws(monkeypatch):
    fake = FakeAws()
    async with Server(fake) as server:
        fake.url = f"http://{server.address}"
        for name in ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_ENDPOINT_URL_STS"):
            monkeypatch.setenv(name, fake.url)
        monkeypatch.setenv("AWS_METADATA_SERVICE_TIMEOUT", "30")  # by default one second, without a retry
        monkeypatch.setenv("no_proxy", "*")
        yield fake


@pytest.fixture
def offer(aws, tmp_path, monkeypatch):
    token = tmp_path / "token"
    config = tmp_path / "config"
    token.write_text("identity")
    config.write_text(
        "[profile shop]\naws_access_key_id=FIRST\naws_secret_access_key=secret\naws_session_token=session-FIRST\n"
    )
    sources = {
        "environment": {"ACCESS_KEY_ID": "FIRST", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "session-FIRST"},
        "profile": {"CONFIG_FILE": config, "PROFILE": "shop"},
        "web identity": {"WEB_IDENTITY_TOKEN_FILE": token, "ROLE_ARN": "arn:aws:iam::123456789012:role/pictures"},
        "container": {
            "CONTAINER_CREDENTIALS_FULL_URI": f"{aws.url}/container",
            "CONTAINER_AUTHORIZATION_TOKEN_FILE": token,
        },
        "instance": {"EC2_METADATA_SERVICE_ENDPOINT": aws.url, "EC2_METADATA_DISABLED": "false"},
    }

    def set_variables(source):
        for name, value in sources[source].items():
            monkeypatch.setenv(f"AWS_{name}", str(value))

    return set_variables


@pytest.fixture
async def store(aws, offer):
    store = MinioBlobStore(aws.url, None, None, "eu-west-1", 30, public_endpoint=aws.url)
    yield store
    await store.close()


@pytest.fixture
def signer_of_put(aws, store, tmp_path):
    """Stores an object, checks the signature with AWS's own library, and returns the access key."""

    async def put():
        await store.put(Bucket.RAW, "key", tmp_path / "token", "image/png")
        headers = aws.puts[-1]
        said = dict(part.rstrip(",").split("=") for part in headers["authorization"].split()[1:])
        key = said["Credential"].split("/")[0]
        names = said["SignedHeaders"].split(";")
        request = AWSRequest("PUT", f"{aws.url}/raw-images/key", {name: headers[name] for name in names})
        request.context["timestamp"] = headers["x-amz-date"]
        auth = S3SigV4Auth(Credentials(key, "secret"), "s3", "eu-west-1")
        assert said["Signature"] == auth.signature(
            auth.string_to_sign(request, auth.canonical_request(request)), request
        )
        assert {"content-md5", "x-amz-security-token"} <= set(names)
        assert headers["x-amz-security-token"] == f"session-{key}"
        return key

    return put


@pytest.mark.parametrize("source", ["environment", "profile"])
async def test_keys_come_before_the_instances_role(source, aws, offer, signer_of_put):
    offer(source)
    offer("instance")

    assert (await signer_of_put(), aws.issued) == ("FIRST", 0)


@pytest.mark.parametrize("source", ["web identity", "container", "instance"])
async def test_a_roles_credentials_are_renewed_before_they_end_and_then_kept(source, aws, offer, signer_of_put):
    offer(source)
    aws.minutes = 4
    assert await signer_of_put() == "FIRST"

    aws.key = "SECOND"
    aws.minutes = 60
    aws.issued = 0

    assert (await signer_of_put(), await signer_of_put(), aws.issued) == ("SECOND", "SECOND", 1)


async def test_missing_credentials_are_an_outage_that_says_so_and_ends(aws, offer, signer_of_put):
    with pytest.raises(Unavailable) as raised:
        await signer_of_put()
    assert "no AWS credentials in the environment" in raised.value.reason

    offer("web identity")
    aws.is_unavailable = True
    with pytest.raises(Unavailable) as raised:
        await signer_of_put()
    assert "no AWS credentials" in raised.value.reason

    aws.is_unavailable = False
    assert await signer_of_put() == "FIRST"


async def test_a_link_is_signed_only_by_credentials_that_outlast_it(aws, offer, store, signer_of_put):
    async def link():
        return store.link(Bucket.PROCESSED, "key", "image/png", "inline")

    offer("container")
    aws.minutes = 4
    await signer_of_put()
    aws.key = "SECOND"
    aws.minutes = 60

    assert await link() is None
    await eventually(link, "new credentials")
    assert "X-Amz-Security-Token=session-SECOND" in await link()
