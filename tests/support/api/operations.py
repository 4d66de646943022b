"""The gateway's operations, by whether they need a token."""

from functools import cache

from tests.support.api.gateway import World

# What anybody may ask without a token. Everything else wants one; a new route that is open has to be named here.
OPEN = {
    # the web page and its files
    "/",
    "/static",
    "/health",
    "/health/ready",
    "/metrics",
    "/docs",
    "/docs/oauth2-redirect",
    "/docs/assets",
    "/openapi.json",
    # signed links
    "/i/{signature}/{id}/{steps}",
    "/i/{link}",
    # pictures by path
    "/s/{source}/{path}",
    "/imgproxy/{url}",
    "/thumbor/{url}",
    "/healthcheck",
    "/thumbor/healthcheck",
    "/thumbor/healthcheck/",
    "/cloudinary/{url}",
    # a ZIP, by its secret
    "/api/v1/archives/{secret}",
    # tickets
    "/t/{secret}",
    "/t/{secret}/images/{id}",
    "/t/{secret}/file",
    # the standalone mode's issuer alone
    "/realms/ImageProcessor/.well-known/openid-configuration",
    "/realms/ImageProcessor/protocol/openid-connect/auth",
    "/realms/ImageProcessor/protocol/openid-connect/certs",
    "/realms/ImageProcessor/protocol/openid-connect/token",
}


@cache
def guarded() -> list[tuple[str, str]]:
    """Methods and paths of the description that want a token, and HEAD where there is GET."""
    paths = World().app.openapi()["paths"]
    described = [(method.upper(), path) for path, methods in paths.items() for method in methods if path not in OPEN]
    return described + [("HEAD", path) for method, path in described if method == "GET"]
