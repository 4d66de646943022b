"""The causes of an outage that an adapter can tell apart."""

from enum import Enum, auto


class Diagnosis(Enum):
    """`image-processor doctor` has advice for each."""

    READ_ONLY_DATABASE = auto()
    WRONG_REGION = auto()
    WRONG_VIRTUAL_HOST = auto()
    QUEUE_WITHOUT_NODES = auto()
    REDIS_CLUSTER = auto()
    SENTINEL_RIGHTS = auto()
    SENTINEL_LOGIN = auto()
    NO_PRIMARY = auto()
    KAFKA_LACKS_TLS = auto()
    KAFKA_NEEDS_TLS = auto()
    KAFKA_NEEDS_SASL = auto()
