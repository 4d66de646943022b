"""Which reads of a connection earn a pause."""

from unittest.mock import Mock, patch

import pytest

from gateway.slow_reads import PAUSE_SECONDS, PausingFlow


@pytest.mark.parametrize(
    ("chunks", "chunk_bytes", "other_bytes", "pauses"),
    [(199, 64, 0, 9), (1, 12_000, 30_000, 9), (1, 256_000, 0, 0), (16, 8192, 128, 0)],
)
def test_reads_that_each_stay_below_a_pause_add_up(chunks: int, chunk_bytes: int, other_bytes: int, pauses: int) -> None:
    flow = PausingFlow(Mock(is_closing=lambda: False))

    with patch.object(flow, "pause_for") as pause:
        for _ in range(10):
            for _ in range(chunks):
                flow.count_chunk(chunk_bytes)
            flow.end_read(chunks * chunk_bytes + other_bytes, Mock(), drops_body=False, is_unfinished=True)

    assert sum(call.args[0] for call in pause.call_args_list) == pytest.approx(pauses * PAUSE_SECONDS)
