"""The job queue on Kafka."""

from common.adapters.kafka.cluster import Cluster, SaslAccount
from common.adapters.kafka.queue import KafkaQueue

__all__ = ["Cluster", "KafkaQueue", "SaslAccount"]
