"""The gateway's one kind of limit.

A `Limit` holds the requests, and leaves each decision to a class of its own.

`Shares`: how many slots, and how much of the queue, a payer may have. `FairQueue`: who goes next, by the recent
`Losses`.
`WorkBound`: how much work is let in.
"""

from gateway.admission.limit import Limit
from gateway.admission.losses import Losses
from gateway.admission.meters import Demand, Meter
from gateway.admission.shares import Shares
from gateway.admission.work_bound import WorkBound

__all__ = ["Demand", "Limit", "Losses", "Meter", "Shares", "WorkBound"]
