# Copy to config.yaml (or name another file with CONFIG_FILE) and take the # away from what you change.
# Variables of the environment and .env come before this file. Secrets belong there, not here.

# production refuses default passwords
# environment: development

# the embedded mode's folder: database, objects, signing key
# data_dir: data

# address the gateway listens on
# gateway_host: 127.0.0.1

# port the gateway listens on
# gateway_port: 3000

# processes of a gateway, which share its port
# gateway_processes: 1

# address of the worker's health and metrics
# worker_host: 127.0.0.1

# port of the worker's health and metrics; 0: any free one
# worker_port: 3001

# PEM file with the CAs of the services' certificates; default: the system's
# tls_ca_file: null

# database connections a process may hold
# postgres_pool_size: 10

# declare exchanges and queues; false: an operator has imported rabbitmq/definitions.json
# rabbitmq_declare: true

# where objects are: MinIO (s3) or a folder (local)
# storage_type: s3

# the folder that local storage uses
# storage_path: data/blobs

# HOST:PORT, or with https:// before it for TLS
# minio_endpoint: localhost:9000

# the same as clients reach it, for presigned links
# minio_public_endpoint: null

# MinIO's region; named so that no call is spent on asking
# minio_region: us-east-1

# Keycloak as the gateway reaches it, for its keys
# keycloak_url: http://localhost:8080

# Keycloak as clients see it: the issuer in tokens; default KEYCLOAK_URL
# keycloak_public_url: null

# the realm
# keycloak_realm: ImageProcessor

# tokens must be for this client (aud or azp)
# keycloak_client_id: api-gateway-client

# age after which the realm's keys are fetched again
# jwks_refresh_seconds: 300

# at most one fetch in this time, whatever tokens arrive
# jwks_cooldown_seconds: 10

# largest image accepted
# max_upload_bytes: 10485760

# largest width × height, of an upload and of an output
# max_pixels: 50000000

# most frames of an animation
# max_frames: 300

# largest width × height × frames
# max_total_pixels: 200000000

# uploads a gateway's process takes in at once; more are told to come back
# max_concurrent_uploads: 100

# readers a gateway's process keeps waiting at once; more are answered with what is
# max_concurrent_waits: 5000

# time limit of one upload's body
# upload_seconds: 300

# requests a caller may make, as in 100/second; off: any number
# rate_limit: 6000/minute

# web origins whose pages may call the API, as JSON; * for all
# cors_origins: []

# names for processings, as JSON; used as @name
# presets: {}

# accept presets only, and uploads that name no processing
# presets_only: false

# pictures rendered at once by a worker; default: one per core
# worker_processes: null

# time limit of one render
# render_seconds: 30

# memory limit of a render's child process
# render_memory_bytes: 1073741824

# renders after which a child process is replaced
# render_tasks_per_child: 20000

# memory that a child process may keep between renders; one that keeps more is replaced
# render_resident_bytes: 402653184

# a worker silent for this long is presumed dead
# lease_seconds: 30

# a queued image not taken for this long is published again, if its message was lost
# stale_seconds: 600

# how often the dispatcher looks for due images
# dispatch_interval_seconds: 1

# attempts a picture has before it fails
# max_attempts: 5

# attempts that may end because a service is away
# max_outages: 200

# time for what runs to finish after SIGTERM
# shutdown_seconds: 40

# time limit of one call to a service
# service_timeout_seconds: 10

# how often one worker looks for objects that no image has
# sweep_interval_seconds: 3600

# such an object is removed when it is still one after this time
# sweep_grace_seconds: 3600

# how often a worker measures what waits, for its metrics
# measure_interval_seconds: 15

# images are deleted this long after their upload; default: never
# retention_days:

# OpenTelemetry collector that traces are sent to, as in http://collector:4318; default: no traces
# otel_exporter_otlp_endpoint:

# least level logged
# log_level: info

# with auto, text on a terminal and JSON elsewhere
# log_format: auto
