"""Settings for the message broker, PostgreSQL and Redis."""

import re
from typing import Annotated, Literal, Self

from pydantic import BaseModel, Field, SecretStr, ValidationInfo, field_validator, model_validator

from common.config.value_parsing import with_scheme
from common.errors import WrongConfiguration

# Kafka's own files and its providers' consoles write the protocol before the host.
_KAFKA_ADDRESS = re.compile(
    r"(?:(?P<protocol>[\w+]+)://)?(?P<host>[\w.-]+|\[[0-9a-fA-F:]+\])(?::(?P<port>[0-9]{1,5}))?/?"
)


class BrokerSettings(BaseModel, title="Broker", defer_build=True):
    broker: Literal["rabbitmq", "kafka", "redis"] = Field(
        "rabbitmq",
        description="message broker that tells workers of new jobs: rabbitmq, kafka or redis; redis uses REDIS_URL",
    )
    rabbitmq_url: Annotated[SecretStr, with_scheme("amqp")] = Field(
        SecretStr("amqp://guest:guest@localhost:5672/"),
        description="amqp:// or amqps://; for a cluster, several HOST:PORT with commas, or whole URLs with semicolons",
    )
    rabbitmq_declare: bool = Field(
        True,
        description="create the exchanges and queues; set it to false if you have imported rabbitmq/definitions.json "
        "instead",
    )
    kafka_tls: bool = Field(False, description="connect to Kafka with TLS")
    kafka_brokers: list[str] = Field(
        ["localhost:9092"], min_length=1, description="some of the cluster's brokers, as HOST:PORT"
    )
    kafka_topic: str = Field(
        "images", description="how the topics' names begin; they end in .high, .normal, .low and .dead"
    )
    kafka_group_id: str = Field("image-processor", min_length=1, description="the workers' consumer group")
    kafka_username: str | None = Field(None, description="the account at Kafka; it turns SASL on")
    kafka_password: SecretStr | None = Field(None, description="the password of KAFKA_USERNAME")
    kafka_sasl_mechanism: Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"] = Field(
        "PLAIN", description="how Kafka checks the password"
    )

    @field_validator("kafka_brokers")
    @classmethod
    def _kafka_addresses(cls, addresses: list[str], info: ValidationInfo) -> list[str]:
        return [_host_and_port(address, has_tls=bool(info.data.get("kafka_tls"))) for address in addresses]

    @model_validator(mode="after")
    def _kafka_topic_and_credentials(self) -> Self:
        if self.broker != "kafka":
            return self
        if not re.fullmatch(r"[A-Za-z0-9._-]{1,240}", self.kafka_topic):
            raise WrongConfiguration(
                "KAFKA_TOPIC", "must be up to 240 letters from a to z, digits, dots, hyphens and underscores"
            )
        if self.kafka_username and not self.kafka_password:
            raise WrongConfiguration("KAFKA_PASSWORD", "is needed with KAFKA_USERNAME")
        if not self.kafka_username and (self.kafka_password or self.kafka_sasl_mechanism != "PLAIN"):
            raise WrongConfiguration("KAFKA_USERNAME", "is needed with KAFKA_PASSWORD and KAFKA_SASL_MECHANISM")
        return self


def _host_and_port(address: str, *, has_tls: bool) -> str:
    found = _KAFKA_ADDRESS.fullmatch(address)
    if found is None or not 0 < (port := int(found["port"] or 9092)) < 65536:
        raise WrongConfiguration(
            "KAFKA_BROKERS", "must be HOST:PORT, or several with commas; an account goes into KAFKA_USERNAME"
        )
    if (found["protocol"] or "").lower().endswith(("ssl", "tls")) and not has_tls:
        raise WrongConfiguration("KAFKA_TLS", f"must be true, because KAFKA_BROKERS says {found['protocol']}://")
    return f"{found['host']}:{port}"


class DatabaseSettings(BaseModel, title="Database", defer_build=True):
    postgres_url: Annotated[SecretStr, with_scheme("postgresql")] = Field(
        SecretStr("postgresql://image_processor:image_processor@localhost:5432/image_processor"),
        description="the database, as postgresql://USER:PASSWORD@HOST:PORT/DATABASE. If you list several HOST:PORT "
        "with commas, the programs use the server that takes writes",
    )
    postgres_pool_size: int = Field(
        10, ge=1, le=1000, description="maximum number of database connections of one process"
    )
    redis_url: Annotated[SecretStr, with_scheme("redis")] = Field(
        SecretStr("redis://localhost:6379/0"),
        description="a database that no other installation uses: redis:// or rediss://; with Sentinel, "
        "redis+sentinel://USER:PASSWORD@HOST:PORT,HOST:PORT/NAME/DATABASE or rediss+sentinel://, and the parameters "
        "sentinel_username and sentinel_password if the sentinels need them",
    )
