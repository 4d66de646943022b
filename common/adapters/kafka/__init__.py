"""The job queue on Kafka."""

from common.adapters.kafka.cluster import Cluster, SaslCredentials
from common.adapters.kafka.queue import KafkaQueue

__all__ = ["Cluster", "KafkaQueue", "SaslCredentials"]
