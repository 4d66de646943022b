# Copy this file to config.yaml (or set CONFIG_FILE to another name), and remove the # from the lines that you change.
# Environment variables and .env override this file. Put secrets there, not here.

# production refuses the development passwords
# environment: development

# folder of the embedded mode, for its database, objects and signing key
# data_dir: data

# address that the gateway listens on
# gateway_host: 127.0.0.1

# port that the gateway listens on
# gateway_port: 3000

# number of processes that share the gateway's port
# gateway_processes: 1

# the gateway's address for clients, with which links begin; default: http://localhost:GATEWAY_PORT
# public_url:

# how many seconds browsers and CDNs may keep a picture that a link shows
# link_max_age: 2592000

# address that the worker's health checks and metrics listen on
# worker_host: 127.0.0.1

# port of the worker's health checks and metrics; 0 chooses a free one
# worker_port: 3001

# PEM file with the CAs of the services' certificates; default: the system's CAs
# tls_ca_file: null

# maximum number of database connections of one process
# postgres_pool_size: 10

# create exchanges and queues; false: an operator has imported rabbitmq/definitions.json
# rabbitmq_declare: true

# where pictures are stored: in MinIO (s3) or in a folder (local)
# storage_type: s3

# folder of the local storage
# storage_path: data/blobs

# HOST:PORT, or https://HOST:PORT for TLS
# minio_endpoint: localhost:9000

# a proxy that passes only GET and HEAD to MinIO, for download links without a token; default: no such links
# minio_public_endpoint: null

# MinIO's region
# minio_region: us-east-1

# Keycloak's address for the gateway, which fetches the realm's keys there
# keycloak_url: http://localhost:8080

# Keycloak's address for clients, which is the issuer in their tokens; default: KEYCLOAK_URL
# keycloak_public_url: null

# Keycloak realm of the users
# keycloak_realm: ImageProcessor

# client that tokens must be for (aud or azp)
# keycloak_client_id: api-gateway-client

# how often the gateway fetches the realm's keys
# jwks_refresh_seconds: 300

# shortest time between two fetches of the keys
# jwks_cooldown_seconds: 10

# largest picture file that is accepted
# max_upload_bytes: 10485760

# maximum pixels (width × height) of an upload or a result
# max_pixels: 50000000

# maximum frames of an animation
# max_frames: 300

# maximum pixels of all frames of an animation together
# max_total_pixels: 200000000

# largest file of a result
# max_result_bytes: 104857600

# maximum bytes that a caller may have stored, originals and results together; default: no limit
# max_stored_bytes:

# maximum pictures that are made from one upload
# max_renditions: 100

# maximum uploads at once in a gateway process; one caller gets at most half of them
# max_concurrent_uploads: 200

# memory for the requests and unread answers of a gateway process; whoever has most loses connections first
# max_connections_bytes: 402653184

# maximum requests that wait (Prefer: wait) in a gateway process; one caller gets at most half of them
# max_concurrent_waits: 5000

# maximum requests of a caller, as in 100/second; off: no limit
# rate_limit: 6000/minute

# web origins whose pages may call the API, as JSON; * allows all
# cors_origins: []

# names for processings, as JSON; clients write @name
# presets: {}

# refuse every processing that is not a preset; uploads may still name none
# presets_only: false

# realm role that may upload with priority=high; default: everybody may
# high_priority_role:

# pictures that a worker renders at once; default: one for each core
# worker_processes: null

# maximum CPU time for rendering one picture
# render_seconds: 30

# maximum memory for rendering one picture
# render_memory_bytes: 1073741824

# pictures after which a render process is replaced
# render_tasks_per_child: 20000

# a render process that keeps more memory than this after a picture gives it back
# render_resident_bytes: 402653184

# a worker that has been silent for this long is presumed dead
# lease_seconds: 30

# how long a queued image waits before its message is sent again
# stale_seconds: 600

# how often a worker looks for images whose message has to be sent
# dispatch_interval_seconds: 1

# attempts after which a picture fails
# max_attempts: 5

# attempts that may end through no fault of the picture, as by an outage, before it fails
# max_outages: 2000

# how long running requests and jobs may take to finish after SIGTERM
# shutdown_seconds: 40

# time limit of one call to a service
# service_timeout_seconds: 10

# how often one of the workers looks for stored objects that belong to no image
# sweep_interval_seconds: 3600

# how long such an object is kept before it is removed
# sweep_grace_seconds: 3600

# how often a worker measures the backlog, for its metrics
# measure_interval_seconds: 15

# days after the upload when an image is deleted; default: never
# retention_days:

# days for which events are kept
# event_days: 7

# hosts to which webhooks may go over http or in a private network, separated by commas; default: none
# webhook_hosts:

# OpenTelemetry collector for traces, as in http://collector:4318; default: no traces
# otel_exporter_otlp_endpoint:

# lowest level that is logged
# log_level: info

# with auto, text on a terminal and JSON elsewhere
# log_format: auto
