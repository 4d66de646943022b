"""Settings for the message broker."""

from typing import Annotated

from pydantic import BaseModel, Field, SecretStr

from common.config.spelling import with_scheme


class BrokerSettings(BaseModel, title="Broker", defer_build=True):
    rabbitmq_url: Annotated[SecretStr, with_scheme("amqp")] = Field(
        SecretStr("amqp://guest:guest@localhost:5672/"), description="amqp:// or amqps://"
    )
    rabbitmq_declare: bool = Field(
        True, description="create exchanges and queues; false: an operator has imported rabbitmq/definitions.json"
    )
