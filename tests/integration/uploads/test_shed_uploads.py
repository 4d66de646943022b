"""Uploads that wait in a gateway's queue, on real connections."""

import pytest

from common.domain.accounts.payer import Payer
from tests.support.api.gateway import PICTURE
from tests.support.api.gateway_server import END, FORM, PART, TOKEN, client, serving
from tests.support.polling import eventually


@pytest.mark.parametrize("padding_bytes", [0, 300_000])
@pytest.mark.parametrize("leaves", [True, False])
async def test_an_upload_is_stored_only_if_its_client_has_stayed(leaves, padding_bytes):
    body = PART + PICTURE + bytes(padding_bytes) + END
    async with serving(max_concurrent_uploads=1) as server, client(server) as http:
        uploads = server.world.app.state.gateway.limits.uploads

        async def has(count):
            return uploads.running + uploads.waiting == count

        async with uploads.slot(Payer("bob")):
            http.head("POST", "/upload", FORM, TOKEN, f"Content-Length: {len(body)}")
            http.writer.write(body)
            await eventually(lambda: has(2), "the upload to wait")
            if leaves:
                http.writer.close()
        await eventually(lambda: has(0), "the upload to end")

        assert sum((await server.world.queue.depths()).values()) == (not leaves)
