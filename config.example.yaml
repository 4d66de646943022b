# Copy this file to config.yaml (or set CONFIG_FILE to another name), and remove the # from the lines that you change.
# Environment variables and .env override this file. Put secrets there, not here.

# ---- General ----

## development or production; in production, the programs refuse to start with a development password
# environment: development

## folder of `standalone` and `serve`, for the database, objects and signing key
# data_dir: data

## PEM file with the CAs of the services' certificates; default: the system's CAs
# tls_ca_file:

## how long running requests and jobs may take to finish after SIGTERM
# shutdown_seconds: 40

## timeout for one call to a service
# service_timeout_seconds: 10

## OpenTelemetry collector for traces, as in http://collector:4318; default: no traces
# otel_exporter_otlp_endpoint:

## lowest level that is logged
# log_level: info

## json, text or auto; auto writes text on a terminal, and JSON elsewhere
# log_format: auto

# ---- Gateway ----

## address that the gateway listens on
# gateway_host: 127.0.0.1

## port that the gateway listens on
# gateway_port: 3000

## number of processes that share the gateway's port
# gateway_processes: 1

## the gateway's address for clients, with which links and tickets begin; default: http://localhost:GATEWAY_PORT
# public_url:

## how long a client may take to send one upload; default: as long as it keeps sending
# upload_seconds:

## maximum uploads that a gateway process receives at once; twice as many may wait. One account can use nine tenths of both, so that it can't shut out the others
# max_concurrent_uploads: 200

## memory for the connections of a gateway process; it accepts one connection for each 48 KiB
# max_connections_bytes: 402653184

## maximum requests that wait for a picture (Prefer: wait) in a gateway process. One account can use nine tenths of them, so that it can't shut out the others
# max_concurrent_waits: 5000

## how many requests an account may make, as in 100/second, or off for no limit; `standalone` has no limit by default
# rate_limit: 6000/minute

## addresses and networks of your proxies, whose X-Forwarded-For the gateway believes; the word private means all private networks; default: none
# gateway_proxies:

## address that the gateway's metrics port listens on
# metrics_host: 127.0.0.1

## port on which the gateway serves only /metrics, without a token. With a public PUBLIC_URL, /metrics on GATEWAY_PORT needs an admin's key; default: 3090 with a public PUBLIC_URL, and otherwise none
# metrics_port:

## refuse /health/ready to requests that a proxy forwards, as `serve` always does. Without a public PUBLIC_URL, this also covers /metrics
# hide_metrics: false

## web origins whose pages may call the API; * allows all
# cors_origins:

## hosts from which pictures may be imported by URL. * allows all public hosts, but a host in a private network must be named; default: none
# import_hosts:

## timeout for fetching a picture for an import or a source
# import_seconds: 30

# ---- Login ----

## accept only API keys, so that the service needs neither Keycloak nor another issuer of tokens
# api_keys_only: false

## Keycloak's address for the gateway, which fetches the realm's keys there
# keycloak_url: http://localhost:8080

## Keycloak's address for clients, which is the issuer in their tokens; default: KEYCLOAK_URL
# keycloak_public_url:

## Keycloak realm of the users
# keycloak_realm: ImageProcessor

## Keycloak client that a token must name in its aud or azp
# keycloak_client_id: api-gateway-client

## an OpenID Connect issuer to use instead of Keycloak, as in https://example.auth0.com/
# oidc_issuer:

## accepted audiences of OIDC_ISSUER's tokens; a token's aud must name one of them
# oidc_audience:

## claim that has the roles: its name, or a path with dots
# oidc_roles_claim: realm_access.roles

## exact name of the role that makes a token an admin's; default: admin, but none with OIDC_ISSUER
# oidc_admin_role:

## if this is set, a token needs this role, OIDC_READER_ROLE or OIDC_ADMIN_ROLE; default: every valid token is accepted
# oidc_required_role:

## exact name of the role that limits a token to reading its own account, whatever other roles it has; default: none
# oidc_reader_role:

## claim that names the account; people with the same value share their images. Users must not be able to edit it, or they could enter any account
# oidc_owner_claim: sub

## public client with which the web page and /docs log people in at OIDC_ISSUER; default: the first of OIDC_AUDIENCE
# oidc_client_id:

## scopes to request from OIDC_ISSUER when a person logs in
# oidc_scopes: openid,profile

## scopes to request from OIDC_ISSUER when a backend logs in with a client id and secret
# oidc_backend_scopes:

## how often the gateway fetches the issuer's keys
# jwks_refresh_seconds: 300

## shortest time between two fetches of the keys
# jwks_cooldown_seconds: 10

## if this is set, only admins and users with this role may ask for priority=high; default: everybody may
# high_priority_role:

# ---- Pictures ----

## largest file that can be uploaded in a form, with a token or an API key
# max_upload_bytes: 10485760

## largest file of direct uploads, tickets, imports and sources
# max_file_bytes: 52428800

## maximum pixels (width × height) of an upload or a result; default: 65 million, and 260 million for an uploaded baseline JPEG
# max_pixels:

## maximum frames of an animation
# max_frames: 1000

## maximum pixels of all frames of an animation together; default: 200 million for a result, and no limit for an upload
# max_total_pixels:

## largest file of a result
# max_result_bytes: 104857600

## maximum bytes that an account may have stored, originals and results together; default: no limit
# max_stored_bytes:

## maximum pictures that are made from one upload
# max_renditions: 100

## maximum pages that page:all makes from one upload, over all of its names; they don't count towards MAX_RENDITIONS
# max_pages: 1000

## names for processings, as in thumb=resize:200x200; clients write @name
# presets: {}

## refuse every processing that is not a preset; an upload that names no processing is still accepted
# presets_only: false

## processing of an upload that names no processing and no rendition. Give steps, a preset as @NAME, or none to store only the original
# default_processing: resize:800|grayscale

## make every new upload private unless it says private=false. Stored images and the copies of sources stay as they are
# private_uploads: false

## copy the author, copyright, credit line, licence and the label of a generated picture into new results; all other metadata is still removed
# keep_copyright: false

## store the coordinates that a photo's file has, and show them in its image's embedded.position. Results never have them
# read_position: false

# ---- Links ----

## how many seconds browsers and CDNs may keep a picture that a link shows
# link_max_age: 2592000

## send JPEG XL in place of an automatically chosen AVIF, if the browser accepts it; workers need the extra `jxl`
# auto_jxl: false

# ---- Sources ----

## folders, buckets and web servers whose pictures are shown at /s/NAME/PATH. Write NAME=ORIGIN, or give each name its fields in JSON or YAML. SOURCES_FILE can name a file with the JSON
# sources: {}

## host name at which imgproxy's URLs work without the prefix /imgproxy/
# imgproxy_host:

## how many bytes of the signature imgproxy's URLs have
# imgproxy_signature_size: 32

## prefix that is put before the picture's address in imgproxy's URLs
# imgproxy_base_url:

## imgproxy's presets, as in thumb=rs:fill:200:200/q:70,sharp=sh:0.7
# imgproxy_presets:

## imgproxy's URLs without a format give WebP to browsers that accept it
# imgproxy_auto_webp: false

## imgproxy's URLs without a format give AVIF to browsers that accept it
# imgproxy_auto_avif: false

## imgproxy's URLs without a format give JPEG XL to browsers that accept it
# imgproxy_auto_jxl: false

## quality for imgproxy's URLs that name none
# imgproxy_quality: 80

## above 1, imgproxy's URLs keep all frames of an animation; with 1, only the first
# imgproxy_max_animation_frames: 1

## imgproxy's URLs give WebP to browsers that accept it, even if they ask for JPEG, PNG or GIF
# imgproxy_enforce_webp: false

## imgproxy's URLs have presets in place of options, as in /thumb:sharp/; unsigned URLs of every dialect must name a preset
# imgproxy_only_presets: false

## seconds for which caches keep the pictures of imgproxy's URLs; default: the source's max_age
# imgproxy_ttl:

## path that may come before the signature in imgproxy's URLs
# imgproxy_path_prefix:

## file that imgproxy's `wm` draws; it must be in a source's folder
# imgproxy_watermark_path:

## address of the picture that imgproxy's `wm` draws, in place of a file; it must be under a source's origin
# imgproxy_watermark_url:

## factor for the opacity of imgproxy's `wm`
# imgproxy_watermark_opacity: 1

## host name at which thumbor's URLs work without the prefix /thumbor/
# thumbor_host:

## thumbor's URLs without a format give WebP to browsers that accept it
# thumbor_auto_webp: false

## host name at which Cloudinary's API and URLs work without the prefix /cloudinary/
# cloudinary_host:

# ---- Events ----

## days for which events are kept
# event_days: 7

## days for which the audit trail is kept; 0 records nothing, and removes all entries
# audit_days: 90

## store users' names, and let the audit trail store hashes of pictures' names; with false, the workers also remove the users' names that are stored already
# remember_names: true

## hosts to which webhooks may go over http or in a private network; default: none
# webhook_hosts:

# ---- Database ----

## maximum number of database connections of one process
# postgres_pool_size: 10

# ---- Broker ----

## message broker that tells workers of new jobs: rabbitmq, kafka or redis; redis uses REDIS_URL
# broker: rabbitmq

## create the exchanges and queues; set it to false if you have imported rabbitmq/definitions.json instead
# rabbitmq_declare: true

## connect to Kafka with TLS
# kafka_tls: false

## some of the cluster's brokers, as HOST:PORT
# kafka_brokers: localhost:9092

## how the topics' names begin; they end in .high, .normal, .low and .dead
# kafka_topic: images

## the workers' consumer group
# kafka_group_id: image-processor

## the account at Kafka; it turns SASL on
# kafka_username:

## how Kafka checks the password
# kafka_sasl_mechanism: PLAIN

# ---- Storage ----

## where pictures are stored: in MinIO or another S3 store (s3), or in a folder (local)
# storage_type: s3

## folder of the local storage
# storage_path: data/blobs

## HOST:PORT, or https://HOST:PORT for TLS; for AWS, s3.REGION.amazonaws.com
# minio_endpoint: localhost:9000

## address from which clients download straight from the store, without a token. For MinIO, it must be a proxy that passes only GET and HEAD; default: downloads go through the gateway
# minio_public_endpoint:

## where clients send direct uploads. Give the store's address, or the word proxy if nginx at PUBLIC_URL passes them to the store; by default, or with off, they go to the gateway
# minio_upload_endpoint:

## the buckets' region; on AWS, the endpoint or AWS_REGION can name it
# minio_region: us-east-1

## how to log in to the store: keys uses MINIO_ACCESS_KEY and MINIO_SECRET_KEY, and aws uses AWS's chain of credentials. auto chooses aws if the endpoint is at AWS and no keys are set
# s3_credentials: auto

## where URLs name the bucket, also for sources and `import`: in the path, or in the host name (virtual). auto chooses virtual for AWS, Alibaba, Tigris and Tencent COS
# s3_addressing_style: auto

## one bucket for originals and results; default: two buckets
# s3_bucket_name:

## bucket of the originals; default: S3_BUCKET_NAME, or raw-images
# s3_raw_bucket:

## bucket of the results; default: S3_BUCKET_NAME, or processed-images
# s3_processed_bucket:

## folder in the buckets that holds all of this installation; default: none
# s3_prefix:

## look for buckets at AWS, unless another setting names an endpoint; `serve` reads this setting of imgproxy's too
# imgproxy_use_s3: false

## the store's address for `serve` if MINIO_ENDPOINT isn't set; it logs in with AWS's credentials
# imgproxy_s3_endpoint:

## the buckets' region for `serve` if MINIO_REGION isn't set
# imgproxy_s3_region:

## how often one of the workers looks for stored objects that belong to no image. Unless you set it, it grows with the library, to 19 hours for a million pictures
# sweep_interval_seconds: 3600

## how long an object that belongs to no image is kept, because its upload may still be running
# sweep_grace_seconds: 3600

## days after the upload when an image is deleted; default: never. A new or shorter time applies after a day. Give all workers the same value
# retention_days:

## days after the upload when an original is deleted, while its results stay; default: never. A new or shorter time applies after a day. Give all workers the same value, and the gateways' SOURCES
# original_retention_days:

## days until a trashed image, or an original that the sweep has set aside, is deleted; give gateways and workers the same value
# trash_days: 30

# ---- Worker ----

## address that the worker's health checks and metrics listen on
# worker_host: 127.0.0.1

## port of the worker's health checks and metrics; 0 chooses a free one
# worker_port: 3001

## pictures that a worker renders at once; default: one for each core that the machine or container may use, but at most one for each 256 MiB of its memory after the first 256
# worker_processes:

## maximum CPU time for rendering one picture
# render_seconds: 30

## maximum memory for rendering one picture
# render_memory_bytes: 1073741824

## pictures after which a render process is replaced
# render_tasks_per_child: 20000

## memory that a render process may keep for its next picture; if it has more, it releases what is unused
# render_resident_bytes: 402653184

## memory for idle render processes beyond WORKER_PROCESSES. A process serves only one account, so keeping it saves starting a new one for that account's next picture; default: 192 MiB, or an eighth of the machine's or container's memory if that is less
# render_idle_bytes:

## how long an idle render process is kept for its account
# render_idle_seconds: 300

## refuse to start if render processes can't have their sandbox; otherwise that is only logged
# require_sandbox: false

## folder of more fonts (TTF, OTF, TTC) for the step text and for SVG; restart the workers after you add one
# fonts_dir:

## folder of the face models, which `image-processor models install` fills; default: share/image-processor/models in the Python environment
# models_dir:

## a worker that hasn't renewed its lease for this long is presumed dead
# lease_seconds: 30

## how long a job waits before its message is sent again, in case the broker has lost it; that happens only while the queues are nearly empty
# stale_seconds: 600

## how often a worker looks for images whose message has to be sent
# dispatch_interval_seconds: 1

## how often a picture is tried before it fails, if the picture may be at fault, as when its render crashes
# max_attempts: 5

## how often a picture is tried before it fails, if the picture isn't at fault, as during an outage
# max_outages: 2000

## how often a worker measures the backlog, for its metrics
# measure_interval_seconds: 15
