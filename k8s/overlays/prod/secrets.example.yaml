# The Secrets that overlays/prod needs, for you to make: from your secret store, or from a copy of this file outside the checkout.
# Not part of the overlay, so that applying it again never puts an example over what you have. In a URL's user and password @ # / : are
# %40 %23 %2F %3A. Besides, for the ingress, one of the type kubernetes.io/tls, by `kubectl create secret tls` or cert-manager: gateway-tls.
apiVersion: v1
kind: Secret
metadata:
  name: image-processor
  namespace: image-processor
stringData:
  postgres_url: postgresql://image_processor_app:PASSWORD@postgres.example.com:5432/image_processor?sslmode=verify-full
  redis_url: rediss://image_processor_app:PASSWORD@redis.example.com:6379/0
  rabbitmq_url: amqps://image_processor_app:PASSWORD@rabbitmq.example.com:5671/
  minio_access_key: image_processor_app
  minio_secret_key: PASSWORD
  # As `openssl rand -hex 32` makes it.
  link_keys: KEY
  # With sources, also `sources`: their JSON, which the setting SOURCES_FILE names.
  # With components/kafka-broker, in place of rabbitmq_url.
  kafka_password: PASSWORD
---
apiVersion: v1
kind: Secret
metadata:
  name: image-processor-migrate
  namespace: image-processor
stringData:
  # A role that owns the tables, apart from the programs' own, which need not change them.
  postgres_url: postgresql://image_processor:PASSWORD@postgres.example.com:5432/image_processor?sslmode=verify-full
---
apiVersion: v1
kind: Secret
metadata:
  name: image-processor-keda
  namespace: image-processor
stringData:
  rabbitmq_management_url: https://image_processor_monitor:PASSWORD@rabbitmq.example.com:15671/%2F
  # Or, with components/redis-broker:
  redis_address: redis.example.com:6379
  redis_username: image_processor_monitor
  redis_password: PASSWORD
  redis_tls: enable
  # Or, with components/kafka-broker:
  kafka_sasl: scram_sha512
  kafka_username: image_processor_monitor
  kafka_password: PASSWORD
  kafka_tls: enable
