"""Signs links and requests."""

import base64
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from urllib.parse import SplitResult

from minio.credentials.credentials import Credentials
from minio.helpers import BaseURL
from minio.signer import presign_v4, sign_v4_s3
from minio.time import to_amz_date
from urllib3 import HTTPHeaderDict

from common.ports.blob_store import LINK_SECONDS, UploadLink

CHECKSUM = "x-amz-checksum-sha256"
UNSIGNED_PAYLOAD = "UNSIGNED-PAYLOAD"
_MEDIA_TYPE = re.compile(r"[!-~]+/[!-~]+(?: [!-~]+)*")


def checksum_of(sha256: str) -> str:
    """Returns a hexadecimal digest as S3 writes it."""
    return base64.b64encode(bytes.fromhex(sha256)).decode()


def digest_of(checksum: str) -> str | None:
    """The reverse of `checksum_of`.

    Returns None for anything else, such as the checksum of an object that came in parts.
    """
    return base64.b64decode(checksum).hex() if re.fullmatch(r"[A-Za-z0-9+/]{43}=", checksum) else None


def signed_headers(
    method: str, url: SplitResult, headers: Mapping[str, str], region: str, credentials: Credentials
) -> dict[str, str]:
    now = datetime.now(UTC)
    sent = {**headers, "Host": url.netloc, "X-Amz-Content-Sha256": UNSIGNED_PAYLOAD, "X-Amz-Date": to_amz_date(now)}
    if credentials.session_token:
        sent["X-Amz-Security-Token"] = credentials.session_token
    signed = sign_v4_s3(
        method=method,
        url=url,
        region=region,
        headers=HTTPHeaderDict(sent),  # type: ignore[arg-type]  # minio 7.2.19 needs this class, and the others take it
        credentials=credentials,
        content_sha256=UNSIGNED_PAYLOAD,
        date=now,
    )
    return sent | {"Authorization": str(signed["Authorization"])}


def presigned_get(
    base: BaseURL, name: str, path: str, content_type: str, disposition: str, region: str, credentials: Credentials
) -> str:
    query: dict[str, str | list[str] | tuple[str]] = {
        "response-content-type": content_type,
        "response-content-disposition": disposition,
    }
    if credentials.session_token:
        query["X-Amz-Security-Token"] = credentials.session_token
    url = base.build(method="GET", region=region, bucket_name=name, object_name=path, query_params=query)
    now = datetime.now(UTC)
    return presign_v4(
        method="GET", url=url, region=region, credentials=credentials, date=now, expires=LINK_SECONDS
    ).geturl()


def presigned_put(
    url: SplitResult,
    size_bytes: int,
    sha256: str,
    content_type: str,
    seconds: int,
    region: str,
    credentials: Credentials,
) -> UploadLink:
    """Signs the length and the checksum too.

    The MinIO SDK signs only the host, so its URL would take any bytes.
    """
    # Imported here, so that programs without direct uploads don't pay for it.
    from botocore.auth import S3SigV4QueryAuth
    from botocore.awsrequest import AWSRequest
    from botocore.credentials import Credentials as Keys

    headers = {CHECKSUM: checksum_of(sha256)}
    if content_type:
        # Browsers send a file's type unasked, and Ceph refuses it unless it is signed.
        headers["Content-Type"] = content_type if _MEDIA_TYPE.fullmatch(content_type) else "application/octet-stream"
    # Clients set the length by themselves, and pages may not.
    request = AWSRequest("PUT", url.geturl(), headers | {"content-length": str(size_bytes)})
    keys = Keys(credentials.access_key, credentials.secret_key, credentials.session_token)
    S3SigV4QueryAuth(keys, "s3", region, seconds).add_auth(request)
    return UploadLink(str(request.url), headers)
