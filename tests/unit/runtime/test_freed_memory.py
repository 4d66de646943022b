from common.runtime.freed_memory import MIN_GROWTH_BYTES, Trimming

START = 10 * MIN_GROWTH_BYTES


async def test_memory_is_released_once_after_a_burst_when_the_process_is_idle():
    resident = START
    trims = []
    trimming = Trimming(lambda: trims.append(resident), lambda: resident)
    little = START + MIN_GROWTH_BYTES - 1
    much = START + MIN_GROWTH_BYTES

    for size, cpu_share, expected in [(little, 0, []), (much, 0.5, []), (much, 0, [much]), (much, 0, [much])]:
        resident = size
        await trimming.after_interval(cpu_share)
        assert trims == expected
