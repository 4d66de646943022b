"""The topics: one for each priority, and one for messages that nobody can read. A topic that exists is never changed."""

from aiokafka import TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import TopicAlreadyExistsError, for_code

from common.adapters.broker_messages import DEAD
from common.adapters.kafka.cluster import Cluster
from common.domain.image import Priority
from common.errors import WrongConfiguration

# Six are shared evenly by one, two, three or six workers.
PARTITIONS = {str(priority): 6 for priority in Priority} | {DEAD: 1}
# The dispatcher sends a message again long before a day is over. A compacted topic would refuse messages, which have no key.
CONFIGURATION = {"retention.ms": str(24 * 60 * 60 * 1000), "cleanup.policy": "delete"}
DEFAULT_REPLICATION = -1


async def create_missing(admin: AIOKafkaAdminClient, cluster: Cluster) -> None:
    """Raises WrongConfiguration if Kafka doesn't allow it."""
    # Asking for a topic by its name would make some clusters create it, with a single partition.
    existing = await admin.list_topics()
    missing = [
        NewTopic(cluster.topic_of(queue), count, DEFAULT_REPLICATION, replica_assignments={}, topic_configs=CONFIGURATION)
        for queue, count in PARTITIONS.items()
        if cluster.topic_of(queue) not in existing
    ]
    if not missing:
        return
    results = (await admin.create_topics(missing)).topic_errors
    refused = {name: for_code(code)(*why) for name, code, *why in results if code not in (0, TopicAlreadyExistsError.errno)}
    for error in refused.values():
        if error.retriable:
            raise error
        raise WrongConfiguration(
            "KAFKA_TOPIC",
            f"Kafka refuses to create {', '.join(sorted(refused))} ({error}). "
            "Create these topics, and allow this account to read and write them",
        )


async def partitions_of(admin: AIOKafkaAdminClient, cluster: Cluster) -> list[TopicPartition]:
    """Returns the partitions of all topics. Raises aiokafka's error if a topic is missing."""
    topics = await admin.describe_topics([cluster.topic_of(queue) for queue in PARTITIONS])
    for topic in topics:
        if topic["error_code"]:
            raise for_code(topic["error_code"])(topic["topic"])
    return [TopicPartition(topic["topic"], each["partition"]) for topic in topics for each in topic["partitions"]]
