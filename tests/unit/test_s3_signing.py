"""Our signatures of requests to the object store are those of the MinIO SDK."""

from datetime import UTC, datetime

import pytest
from minio.credentials.credentials import Credentials
from minio.helpers import BaseURL
from minio.signer import sign_v4_s3

from common.adapters.minio.signing import UNSIGNED_PAYLOAD, signed_headers


@pytest.mark.parametrize("token", [None, "to+ken=="])
@pytest.mark.parametrize("region", ["us-east-1", "", "eu/odd"])
@pytest.mark.parametrize(
    ("key", "query", "headers"),
    [
        ("a/1", {}, {}),
        ("ü +~%/b", {}, {"Content-Type": " text/plain;   a=b ", "Content-MD5": "x==", "X-Amz-Copy-Source": "/a/b"}),
        (None, {"cors": ""}, {"Range": "bytes=0-1"}),
        (None, {"a-b": "1", "a": "2 =&", "B": ""}, {}),
    ],
)
def test_the_signature_is_the_sdks(key, query, headers, region, token):
    credentials = Credentials("access", f"secret/{token}", token)
    url = BaseURL("http://localhost:1", None).build(method="GET", region="", bucket_name="raw", object_name=key, query_params=query)

    sent = signed_headers("PUT", url, headers, region, credentials)

    date = datetime.strptime(sent["X-Amz-Date"], "%Y%m%dT%H%M%SZ").replace(tzinfo=UTC)
    unsigned = {name: value for name, value in sent.items() if name != "Authorization"}
    expected = sign_v4_s3(
        method="PUT", url=url, region=region, headers=unsigned, credentials=credentials, content_sha256=UNSIGNED_PAYLOAD, date=date
    )
    assert sent == expected
    assert sent.get("X-Amz-Security-Token") == token
