"""Reads a RABBITMQ_URL that names several nodes of a cluster."""

import re

# A semicolon may also be part of a password or a virtual host, so it only counts before a scheme.
_BETWEEN_URLS = re.compile(r"\s*;\s*(?=amqps?://)", re.IGNORECASE)
# The login ends at the last @ before the path.
_AROUND_HOSTS = re.compile(r"([^/?#]*//(?:[^/?#]*@)?)([^/?#]*)(.*)", re.DOTALL)


def node_urls(url: str) -> list[str]:
    """Returns a URL for each node, in order, and at least one.

    Validates nothing.

    Reads `amqp://user:password@a:5672,b:5672/vhost`, and Celery's `amqp://a/vhost;amqp://b/vhost`.
    """
    whole = _BETWEEN_URLS.split(url)
    if len(whole) > 1:
        whole[-1] = whole[-1].rstrip("; ")
    return [node for each in whole for node in _one_for_each_host(each)]


def _one_for_each_host(url: str) -> list[str]:
    if not (parts := _AROUND_HOSTS.fullmatch(url)):
        return [url]
    before, hosts, after = parts.groups()
    return [before + host.strip() + after for host in hosts.split(",") if host.strip()] or [url]
