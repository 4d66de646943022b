"""How a store fails: what is tried again, and what the log says about the rest."""

import re
from http import HTTPStatus
from xml.etree.ElementTree import ParseError

from minio.error import MinioException, S3Error
from urllib3 import Retry
from urllib3.exceptions import HTTPError, MaxRetryError

# What the SDK raises if the store doesn't answer, or if the answer isn't S3.
FAILURES = (MinioException, HTTPError, OSError, ParseError, UnicodeDecodeError)
# S3 answers 500 now and then, and 503 (SlowDown) while it scales. The pauses add up to less than a second.
RETRIES = Retry(
    total=3,
    status_forcelist=(429, 500, 502, 503, 504),
    backoff_factor=0.1,
    backoff_jitter=0.15,
    respect_retry_after_header=False,
    raise_on_status=False,
    connect=False,
    read=False,
    redirect=False,
    other=0,
)
# How a store answers a request that was meant for another region.
ELSEWHERE = (HTTPStatus.MOVED_PERMANENTLY, HTTPStatus.TEMPORARY_REDIRECT, HTTPStatus.BAD_REQUEST)


def reason_of(error: Exception, region: str) -> str:
    if isinstance(error, MaxRetryError) and error.reason:
        error = error.reason
    if not isinstance(error, S3Error):
        return f"{type(error).__name__}: {error}"
    if error.response.status in ELSEWHERE:
        named = re.search(rb"<Region>([\w-]+)</Region>", error.response.data or b"")
        right = named[1].decode() if named else error.response.headers.get("x-amz-bucket-region")
        if right and right != region:
            return f"the bucket is in the region {right}, not in {region}; set MINIO_REGION={right}"
    return f"{error.code}: {error.message}"
