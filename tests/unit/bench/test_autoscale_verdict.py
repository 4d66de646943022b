import pytest

from bench.autoscale.verdict import (
    Outcome,
    Record,
    Sample,
    catches_up,
    does_not_grow,
    keeps_up,
    loses_nothing,
    stays_level,
)


def record(replicas_by_minute, *outcomes, jobs=0, stopped_in_render=0):
    samples = [
        Sample(60 * minute, None, replicas, replicas, jobs, 0) for minute, replicas in enumerate(replicas_by_minute)
    ]
    return Record(samples, [Outcome(*each) for each in outcomes], stopped_in_render)


@pytest.mark.parametrize(
    ("judge", "met", "missed"),
    [
        (keeps_up, record([2], (0, 15, "200")), record([2], (0, 15.1, "200"))),
        (keeps_up, record([2], (0, 3, "completed")), record([2], (0, 3, "503"))),
        (catches_up, record([2, 3, 3]), record([2, 2, 3])),
        (catches_up, record([2, 3]), record([2, 2])),
        (catches_up, record([2, 3], (119, 0, "503")), record([2, 3], (120, 60, "left"))),
        (stays_level, record([2, 9, 5, 6, 5]), record([2, 5, 5, 6, 4])),
        (does_not_grow, record([2, 2, 2], jobs=9), record([2, 3, 2], jobs=9)),
        (does_not_grow, record([2], jobs=1), record([2], jobs=0)),
        (loses_nothing, record([3, 2], stopped_in_render=1), record([3, 2], (0, 9, "failed"), stopped_in_render=1)),
        (loses_nothing, record([3, 2], stopped_in_render=1), record([3, 2], stopped_in_render=0)),
    ],
)
def test_aim_is_met_only_within_its_limit(judge, met, missed):
    assert judge(met).is_met
    assert not judge(missed).is_met
