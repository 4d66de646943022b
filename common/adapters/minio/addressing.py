"""Decides whether a bucket's name goes into the host name of a URL, or into its path."""

import re

from minio.helpers import BaseURL

# Tigris and Tencent COS. The SDK knows AWS and Alibaba. Railway isn't here, because its older buckets may need the
# path.
_WANTS_HOST_NAME = re.compile(r"t3\.storage\.dev|fly\.storage\.tigris\.dev|cos\.[\w-]+\.myqcloud\.com", re.IGNORECASE)
_IP_ADDRESS = re.compile(r"[0-9.:]+|\[.*")


def base_url(endpoint: str, region: str, addressing_style: str) -> BaseURL:
    """Returns the store's base URL, which names buckets in the path or in the host name.

    `addressing_style`: auto, path or virtual.
    An IP address has no subdomains, so it always gets the style `path`. Raises ValueError.
    """
    url = BaseURL(endpoint=endpoint if "://" in endpoint else f"http://{endpoint}", region=region)
    if addressing_style == "path" or _IP_ADDRESS.fullmatch(url.host):
        url.virtual_style_flag = False
    elif addressing_style == "virtual" or _WANTS_HOST_NAME.fullmatch(url.host):
        url.virtual_style_flag = True
    return url
