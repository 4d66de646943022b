"""The job queue on Kafka."""

from common.adapters.kafka.cluster import Account, Cluster
from common.adapters.kafka.queue import KafkaQueue

__all__ = ["Account", "Cluster", "KafkaQueue"]
