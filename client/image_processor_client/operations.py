"""Gathers the methods of both clients from the modules of their subjects.

They are written once, as asynchronous code. `AsyncClient` inherits them, and `Client` wraps each in a blocking call.
"""

from image_processor_client.accounts import Accounts
from image_processor_client.by_path import PicturesByPath
from image_processor_client.event_feed import EventFeed
from image_processor_client.images import Images
from image_processor_client.jobs import Jobs
from image_processor_client.library import Library
from image_processor_client.processings import Processings
from image_processor_client.renditions import Renditions
from image_processor_client.subscriptions import Subscriptions
from image_processor_client.takedowns import Takedowns
from image_processor_client.uploads import Uploads


class Operations(
    Uploads,
    Images,
    Library,
    Renditions,
    Processings,
    PicturesByPath,
    Takedowns,
    Jobs,
    EventFeed,
    Subscriptions,
    Accounts,
):
    """All methods of a client.

    Each method raises Refused if the service responds with an error, and Unreachable if it doesn't respond.
    """

    async def token(self) -> str:
        """Returns a valid access token, or the API key, for requests of your own."""
        return await self._service.token()

    async def close(self) -> None:
        """Closes all connections."""
        await self._service.network.close()
