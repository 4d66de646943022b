# Everything in containers:
#   grep -qs '^[^#]*COMPOSE_FILE' .env || printf '\nCOMPOSE_FILE=docker-compose.prod.yml\n' >> .env
#   docker compose up -d --build
# For three workers, first put WORKERS=3 into `.env`.
# With Prometheus and Grafana beside it (docs/operations/observability.md):
#   docker compose --profile observability up -d --build
#
# Passwords: the service `secrets` makes them at the first start and hands each service only its own; none is in this file or in an
# image. To see them (the API's user is `administrator`; the consoles' are `admin` for Keycloak and Grafana, `image_processor` for
# RabbitMQ and MinIO):
#   docker compose run --rm secrets show
# To bring your own, put them in a folder before the first start, a file each, by the names in compose/secrets.sh, and set SECRETS_DIR
# to its path (beginning with / or ./); what is missing is made there. accounts/ has what the programs' accounts may do in each service,
# and docs/operations/security.md the commands that change a password.
#
# Every setting in `.env` (docs/reference/configuration.md) reaches the gateway and the workers, except those in STACK_OVERRIDES below.
# docs/operations/deployment.md lists the stack's variables for ports and images, scaling.md those for sizes, and proxy.md nginx's.
#
# The realm that is imported has one user, `administrator`, who sees every image. docs/operations/deployment.md says how to make the demo users for a trial.
name: image-processor

x-service: &service
  restart: unless-stopped
  security_opt: ["no-new-privileges:true"]
  logging: &logging
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

# Our own programs need no right at all and write nothing but temporary files.
x-program: &program
  <<: *service
  read_only: true
  cap_drop: [ALL]
  ulimits: { core: 0 }

# If the file is missing, Docker refuses and names it. By default it would create a folder there.
x-host-file: &host-file
  type: bind
  read_only: true
  bind: { create_host_path: false }

x-build: &build
  # Only `scripts/upgrade --back` sets it.
  context: ${BUILD_CONTEXT:-.}
  args:
    SIMD: ${SIMD:-sse4}
    PILLOW: ${PILLOW:-simd}
    EXTRAS: ${EXTRAS:-}

x-env-file: &env-file
  - { path: "${ENV_FILE:-.env}", required: false }

# The programs don't read these. A constant hides the value in `.env`, so that Compose doesn't recreate them when it changes.
x-hidden: &hidden
  WORKERS: ""
  GATEWAYS: ""
  GATEWAY_CPUS: ""
  GATEWAY_MEMORY: ""
  REDIS_MAXMEMORY: ""
  REDIS_MEMORY: ""
  SIMD: ""
  COMPOSE_FILE: ""
  BUILD_CONTEXT: ""
  COMPOSE_PATH_SEPARATOR: ""
  COMPOSE_PROFILES: ""
  COMPOSE_PROJECT_NAME: ""
  ENV_FILE: ""
  SECRETS_DIR: ""
  SHARED_ADDRESS: ""
  WORKERS_FILE: ""
  GATEWAY_BIND: ""
  KEYCLOAK_BIND: ""
  KEYCLOAK_PORT: ""
  KEYCLOAK_CONSOLE_PORT: ""
  RABBITMQ_CONSOLE_PORT: ""
  MINIO_CONSOLE_PORT: ""
  PROMETHEUS_PORT: ""
  GRAFANA_PORT: ""
  GATEWAY_IMAGE: ""
  WORKER_IMAGE: ""
  GRAFANA_IMAGE: ""
  KAFKA_IMAGE: ""
  KEYCLOAK_IMAGE: ""
  MINIO_IMAGE: ""
  NGINX_IMAGE: ""
  POSTGRES_IMAGE: ""
  POSTGRES_18_IMAGE: ""
  PROMETHEUS_IMAGE: ""
  RABBITMQ_IMAGE: ""
  REDIS_IMAGE: ""
  ADMIN_NETWORKS: ""
  LINK_CACHE_SECONDS: ""
  PICTURE_HOSTS: ""
  PROXY_CONNECTIONS: ""
  PROXY_LOGINS_PER_SECOND: ""
  PROXY_REQUESTS_PER_SECOND: ""
  TLS_CERT_FILE: ""
  TLS_KEY_FILE: ""
  TRUSTED_PROXIES: ""

x-settings: &settings
  <<: *hidden
  # The stack decides these itself. If `.env` sets one, the programs say at their start that it has no effect.
  STACK_OVERRIDES: >-
    ${ENVIRONMENT:+ENVIRONMENT} ${POSTGRES_URL:+POSTGRES_URL} ${POSTGRES_URL_FILE:+POSTGRES_URL_FILE} ${REDIS_URL:+REDIS_URL}
    ${REDIS_URL_FILE:+REDIS_URL_FILE} ${RABBITMQ_URL:+RABBITMQ_URL} ${RABBITMQ_URL_FILE:+RABBITMQ_URL_FILE}
    ${MINIO_ACCESS_KEY:+MINIO_ACCESS_KEY} ${MINIO_ACCESS_KEY_FILE:+MINIO_ACCESS_KEY_FILE} ${MINIO_SECRET_KEY:+MINIO_SECRET_KEY}
    ${MINIO_SECRET_KEY_FILE:+MINIO_SECRET_KEY_FILE} ${LINK_KEYS:+LINK_KEYS} ${LINK_KEYS_FILE:+LINK_KEYS_FILE}
    ${STORAGE_TYPE:+STORAGE_TYPE} ${MINIO_ENDPOINT:+MINIO_ENDPOINT} ${KEYCLOAK_URL:+KEYCLOAK_URL} ${GATEWAY_HOST:+GATEWAY_HOST}
    ${WORKER_HOST:+WORKER_HOST} ${WORKER_PORT:+WORKER_PORT} ${METRICS_HOST:+METRICS_HOST} ${METRICS_PORT:+METRICS_PORT}
  ENVIRONMENT: production
  POSTGRES_URL: ""
  REDIS_URL: ""
  RABBITMQ_URL: ""
  MINIO_ACCESS_KEY: ""
  MINIO_SECRET_KEY: ""
  LINK_KEYS: ""
  POSTGRES_URL_FILE: /run/secrets/postgres_url
  REDIS_URL_FILE: /run/secrets/redis_url
  RABBITMQ_URL_FILE: /run/secrets/rabbitmq_url
  STORAGE_TYPE: s3
  MINIO_ENDPOINT: minio:9000
  MINIO_UPLOAD_ENDPOINT: ${MINIO_UPLOAD_ENDPOINT:-proxy}
  MINIO_ACCESS_KEY_FILE: /run/secrets/minio_access_key
  MINIO_SECRET_KEY_FILE: /run/secrets/minio_secret_key
  LINK_KEYS_FILE: /run/secrets/link_keys
  GATEWAY_HOST: 0.0.0.0
  # In `.env`, GATEWAY_PORT is the port that nginx is published on.
  GATEWAY_PORT: 3000
  # For Prometheus, in the stack's networks. It isn't published.
  METRICS_HOST: 0.0.0.0
  METRICS_PORT: 3090
  WORKER_HOST: 0.0.0.0
  WORKER_PORT: 3001
  PUBLIC_URL: ${PUBLIC_URL:-http${TLS_CERT_FILE:+s}://localhost:${GATEWAY_PORT:-3000}}
  KEYCLOAK_URL: http://keycloak:8080
  KEYCLOAK_PUBLIC_URL: &issuer ${KEYCLOAK_PUBLIC_URL:-http${TLS_CERT_FILE:+s}://localhost:${KEYCLOAK_PORT:-8080}}
  # These can also come from the shell that runs `docker compose`. A new setting needs no line here.
  LOG_LEVEL:
  OTEL_EXPORTER_OTLP_ENDPOINT:
  CORS_ORIGINS:
  PRESETS:
  PRESETS_ONLY:
  DEFAULT_PROCESSING:
  RATE_LIMIT:
  HIGH_PRIORITY_ROLE:
  RETENTION_DAYS:
  ORIGINAL_RETENTION_DAYS:
  TRASH_DAYS:
  EVENT_DAYS:
  AUDIT_DAYS:
  REMEMBER_NAMES:
  WEBHOOK_HOSTS:
  MAX_UPLOAD_BYTES:
  MAX_FILE_BYTES:
  MAX_CONCURRENT_UPLOADS:
  MAX_CONNECTIONS_BYTES:
  MAX_PIXELS:
  MAX_FRAMES:
  MAX_TOTAL_PIXELS:
  MAX_RESULT_BYTES:
  MAX_STORED_BYTES:
  MAX_RENDITIONS:
  RENDER_SECONDS:
  RENDER_MEMORY_BYTES:
  RENDER_TASKS_PER_CHILD:
  REQUIRE_SANDBOX:
  LINK_MAX_AGE:
  SOURCES:
  IMGPROXY_HOST:
  THUMBOR_HOST:
  CLOUDINARY_HOST:

services:
  nginx:
    <<: *program
    image: ${NGINX_IMAGE:-nginx:stable}
    user: "101:101"
    entrypoint: [sh, /proxy/start]
    environment:
      TLS_CERT_FILE: ${TLS_CERT_FILE:+/run/secrets/certificate.pem}
      TLS_KEY_FILE: ${TLS_KEY_FILE:+/run/secrets/key.pem}
      LINK_CACHE_SECONDS:
      TRUSTED_PROXIES:
      ADMIN_NETWORKS:
      PROXY_CONNECTIONS:
      PROXY_REQUESTS_PER_SECOND:
      PROXY_LOGINS_PER_SECOND:
      KEYCLOAK_REALM:
      # These two say whether other machines reach Keycloak's port, which then has no console.
      KEYCLOAK_BIND: ${KEYCLOAK_BIND:-127.0.0.1}
      KEYCLOAK_PUBLIC_URL: *issuer
      KEYCLOAK_CONSOLE_LISTEN: 8081
      # For the host names that have pictures at their root.
      SOURCES:
      IMGPROXY_HOST:
      THUMBOR_HOST:
      CLOUDINARY_HOST:
      PICTURE_HOSTS:
    # /tmp has the cache, and the answers that slow readers haven't taken yet.
    volumes: ["config-nginx:/proxy:ro", "secrets-nginx:/run/secrets:ro", "proxy:/tmp"]
    ports:
      - ${GATEWAY_BIND:-127.0.0.1}:${GATEWAY_PORT:-3000}:3000
      - ${KEYCLOAK_BIND:-127.0.0.1}:${KEYCLOAK_PORT:-8080}:8080
      - 127.0.0.1:${KEYCLOAK_CONSOLE_PORT:-18080}:8081
    networks: [public]
    depends_on:
      secrets: { condition: service_completed_successfully }
      gateway: { condition: service_started }
    healthcheck:
      test: [CMD, curl, -fsk, --noproxy, "*", "http${TLS_CERT_FILE:+s}://127.0.0.1:3000/health"]
      interval: 5s
      timeout: 5s
      retries: 12
      start_period: 180s
    sysctls:
      # By default, the kernel holds megabytes of this container's memory for each client that doesn't read.
      net.ipv4.tcp_notsent_lowat: 65536
      # A refused upload ends its connection to the gateway. A flood of them would use up the ports.
      net.ipv4.tcp_tw_reuse: 1
    mem_limit: 1g
    cpus: 1
    pids_limit: 64
    # Running requests may end first.
    stop_signal: SIGQUIT
    stop_grace_period: 50s

  gateway:
    <<: *program
    scale: ${GATEWAYS:-1}
    image: ${GATEWAY_IMAGE:-image-processor-api}
    build: { <<: *build, dockerfile: Dockerfile.api }
    env_file: *env-file
    environment:
      <<: *settings
      GATEWAY_PROCESSES: ${GATEWAY_PROCESSES:-1}
      # nginx, which names the one client that it has found by TRUSTED_PROXIES.
      GATEWAY_PROXIES: ${GATEWAY_PROXIES:-private}
      # Hidden only here, because `scripts/share` copies them from a worker.
      WORKER_PROCESSES: ""
      WORKER_CPUS: ""
      WORKER_MEMORY: ""
      PILLOW: ""
      EXTRAS: ""
    # /tmp has the uploads while they are received, each up to MAX_FILE_BYTES. In memory one caller could fill it.
    volumes: ["secrets-app:/run/secrets:ro", "uploads:/tmp"]
    # `public` too, to reach an issuer, a store or origins elsewhere.
    networks: [internal, public]
    depends_on:
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_healthy }
      minio-setup: { condition: service_completed_successfully }
      # These two are slow to start, and links need neither.
      rabbitmq: { condition: service_started }
      keycloak: { condition: service_started }
    # 1 GiB for each of GATEWAY_PROCESSES.
    mem_limit: ${GATEWAY_MEMORY:-1g}
    cpus: ${GATEWAY_CPUS:-1}
    pids_limit: 1024
    # More than SHUTDOWN_SECONDS, in which running requests may end.
    stop_grace_period: 50s

  # Each renders one picture at a time on one core, unless it is given more. `--scale worker=N` comes before WORKERS.
  worker:
    <<: *program
    scale: ${WORKERS:-1}
    image: ${WORKER_IMAGE:-image-processor-worker}
    build: { <<: *build, dockerfile: Dockerfile.worker }
    env_file: *env-file
    environment:
      <<: *settings
      WORKER_PROCESSES: ${WORKER_PROCESSES:-1}
      POSTGRES_POOL_SIZE: ${POSTGRES_POOL_SIZE:-4}
      GATEWAY_PROCESSES: ""
    # /tmp has the pictures that are being processed. In memory a few large results could fill it.
    volumes: ["secrets-app:/run/secrets:ro", "renders:/tmp"]
    # `public` too, to send webhooks.
    networks: [internal, public]
    depends_on:
      migrate: { condition: service_completed_successfully }
      redis: { condition: service_healthy }
      rabbitmq: { condition: service_healthy }
      minio-setup: { condition: service_completed_successfully }
    # RENDER_MEMORY_BYTES (1 GiB) for each process and for the spare one, and 512 MiB for the worker itself.
    mem_limit: ${WORKER_MEMORY:-2560m}
    cpus: ${WORKER_CPUS:-1}
    pids_limit: 256
    # More than SHUTDOWN_SECONDS for jobs, and than RENDER_SECONDS for the pictures by path beside them.
    stop_grace_period: 80s

  # Publishes the services for workers on other machines, once `scripts/share` has put SHARED_ADDRESS into `.env`.
  # Docker can't start a container whose address is missing, as after a reboot. So nothing depends on this one, and it starts last.
  forwarder:
    <<: *program
    scale: 0${SHARED_ADDRESS:+1}
    image: ${NGINX_IMAGE:-nginx:stable}
    user: "101:101"
    entrypoint:
      - sh
      - -ec
      # Each engine has another address for its name server.
      - |
        address=$$(awk '$$1 == "nameserver" && $$2 !~ /:/ { print $$2; exit }' /etc/resolv.conf)
        echo "$$0" | sed "s/NAME_SERVER/$$address/" > /tmp/nginx.conf
        exec nginx -e stderr -c /tmp/nginx.conf
    command:
      - |
        include /etc/nginx/modules-enabled/*.conf;
        daemon off;
        pid /tmp/nginx.pid;
        error_log stderr warn;
        worker_rlimit_nofile 16384;
        events { worker_connections 8192; }
        stream {
          # With a variable, nginx looks the name up again, and finds a container that was replaced.
          resolver NAME_SERVER valid=2s ipv6=off;
          map $$server_port $$service { 5432 postgres; 5672 rabbitmq; 6379 redis; 9000 minio; }
          server {
            # Keepalives end the connections of a lost machine, which may hold locks.
            listen 5432 so_keepalive=15s:5s:3;
            listen 5672 so_keepalive=15s:5s:3;
            listen 6379 so_keepalive=15s:5s:3;
            listen 9000 so_keepalive=15s:5s:3;
            proxy_connect_timeout 3s;
            proxy_timeout 5m;
            proxy_pass $$service:$$server_port;
          }
        }
    tmpfs: ["/tmp:size=1m,mode=1777"]
    ports:
      - ${SHARED_ADDRESS:-127.0.0.1}:5432:5432
      - ${SHARED_ADDRESS:-127.0.0.1}:5672:5672
      - ${SHARED_ADDRESS:-127.0.0.1}:6379:6379
      - ${SHARED_ADDRESS:-127.0.0.1}:9000:9000
    networks: [internal, public]
    depends_on:
      nginx: { condition: service_started }
      worker: { condition: service_started }
    healthcheck:
      test: [CMD, test, -s, /tmp/nginx.pid]
      interval: 5s
      timeout: 5s
      retries: 12
    mem_limit: 256m
    cpus: 1
    pids_limit: 64
    # The image's own signal waits for the connections, which never end.
    stop_signal: SIGTERM

  # It leaves a database of an earlier major version alone, and `up` then fails: use scripts/upgrade.
  # As the owner of the database. Nothing else is its business, so it has no other address or secret.
  migrate:
    <<: *program
    image: ${GATEWAY_IMAGE:-image-processor-api}
    # Built with the gateway.
    pull_policy: never
    command: [migrate]
    restart: "no"
    environment:
      POSTGRES_URL_FILE: /run/secrets/postgres_url
      LOG_LEVEL:
      LOG_FORMAT:
    volumes: ["secrets-migrate:/run/secrets:ro"]
    tmpfs: ["/tmp:size=16m"]
    networks: [internal]
    healthcheck: { disable: true }
    depends_on:
      postgres: { condition: service_healthy }
    mem_limit: 256m
    cpus: 1
    pids_limit: 64

  # Also hands out copies of the checkout's configuration files, which the services' users may not be allowed to read.
  secrets:
    # Any image with a shell; this one is here anyway. Its folder for data would become a volume without a name.
    image: ${POSTGRES_IMAGE:-postgres:17}
    tmpfs: [/var/lib/postgresql/data]
    entrypoint: [sh, /secrets.sh]
    command: [make]
    environment:
      GATEWAY_PORT: ${GATEWAY_PORT:-3000}
      TLS_CERT_FILE:
      TLS_KEY_FILE:
    restart: "no"
    # SELinux would deny it the host's files. The other remedy, `:z`, would relabel them, and lock a web server out of its TLS key.
    security_opt: &reads-host-files ["no-new-privileges:true", "label=disable"]
    read_only: true
    network_mode: none
    cap_drop: [ALL]
    # A folder given as SECRETS_DIR, and this checkout, may belong to another user.
    cap_add: [DAC_OVERRIDE]
    logging: *logging
    volumes:
      - ./compose/secrets.sh:/secrets.sh:ro
      - ./compose/rabbitmq.conf:/rabbitmq.conf:ro
      - ./keycloak/start.sh:/keycloak.sh:ro
      - ./accounts:/accounts:ro
      - ./nginx:/nginx:ro
      - ./observability:/observability:ro
      - ./keycloak/ImageProcessor-realm.json:/realm.json:ro
      - ${SECRETS_DIR:-secrets}:/secrets
      # nginx gets copies, because its user may not read a private key of the host.
      - { <<: *host-file, source: "${TLS_CERT_FILE:-/dev/null}", target: /tls/certificate.pem }
      - { <<: *host-file, source: "${TLS_KEY_FILE:-/dev/null}", target: /tls/key.pem }
      - secrets-nginx:/for/nginx
      - secrets-app:/for/app
      - secrets-migrate:/for/migrate
      - secrets-postgres:/for/postgres
      - secrets-redis:/for/redis
      - secrets-rabbitmq:/for/rabbitmq
      - secrets-minio:/for/minio
      - secrets-keycloak:/for/keycloak
      - secrets-realm:/for/realm
      - secrets-grafana:/for/grafana
      - config-nginx:/for/proxy
      - config-rabbitmq:/for/broker
      - config-prometheus:/for/prometheus
      - config-grafana:/for/grafana-provisioning
      - config-dashboards:/for/grafana-dashboards
    mem_limit: 64m
    cpus: 1
    pids_limit: 32

  postgres:
    <<: *service
    image: ${POSTGRES_IMAGE:-postgres:17}
    # A process of a gateway holds up to 10 connections, a worker 4, Keycloak 20: with more than ten processes raise it.
    command: [postgres, -c, max_connections=200]
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/postgres_password
      POSTGRES_INITDB_ARGS: --data-checksums
    volumes:
      - postgres:/var/lib/postgresql/data
      - secrets-postgres:/run/secrets:ro
      # The image runs the *.sql in it once, on an empty volume: the databases and their roles.
      - secrets-postgres:/docker-entrypoint-initdb.d:ro
    networks: [internal]
    depends_on: &secrets
      secrets: { condition: service_completed_successfully }
    healthcheck:
      # Over TCP: during initialisation the image runs a server on its Unix socket alone, which is not yet the real one.
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, image_processor, -d, image_processor]
      interval: 3s
      timeout: 5s
      retries: 20
      start_period: 30s
    mem_limit: 512m
    cpus: 1
    pids_limit: 512
    stop_grace_period: 60s

  # Only a copy of what PostgreSQL has: it keeps nothing, and drops what was read longest ago when it is full.
  redis:
    <<: *service
    image: ${REDIS_IMAGE:-redis:8}
    # 16 MiB for each of 24 gateway and worker processes, and 128 MiB for the cache.
    command: [redis-server, --aclfile, /run/secrets/users.acl, --save, "", --appendonly, "no", --maxmemory, "${REDIS_MAXMEMORY:-512mb}", --maxmemory-policy, allkeys-lru]
    volumes: ["secrets-redis:/run/secrets:ro"]
    tmpfs: [/data]
    networks: [internal]
    depends_on: *secrets
    healthcheck:
      # redis-cli exits 0 on an error reply too ("NOAUTH …"), so the answer itself is looked at.
      test: [CMD-SHELL, 'REDISCLI_AUTH="$$(cat /run/secrets/password)" redis-cli ping | grep -q PONG']
      interval: 3s
      timeout: 5s
      retries: 20
    mem_limit: ${REDIS_MEMORY:-768m}
    cpus: 1
    pids_limit: 256

  rabbitmq:
    <<: *service
    # With its minor version, because RabbitMQ's data can neither skip one nor go back.
    image: ${RABBITMQ_IMAGE:-rabbitmq:4.4-management}
    # The node's name, and with it the folder of its data, holds the host name.
    hostname: rabbitmq
    # A volume at conf.d would hide the image's own files there.
    entrypoint: [sh, -c, 'install -m 644 /stack/rabbitmq.conf /etc/rabbitmq/conf.d/90-defaults.conf && exec docker-entrypoint.sh "$$@"', sh]
    command: [rabbitmq-server]
    environment:
      # The log's size for RabbitMQ 4.3 and later. In rabbitmq.conf, its key would keep older versions from starting.
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: -rabbit quorum_wal_max_size_bytes 64000000
    volumes:
      - rabbitmq:/var/lib/rabbitmq
      - secrets-rabbitmq:/run/secrets:ro
      - config-rabbitmq:/stack:ro
    ports: ["127.0.0.1:${RABBITMQ_CONSOLE_PORT:-15672}:15672"]
    networks: [internal, public]
    depends_on: *secrets
    healthcheck:
      # The port opens only when the broker has booted. RabbitMQ's own tools start an Erlang machine for each check.
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/5672"]
      interval: 3s
      timeout: 5s
      retries: 40
      start_period: 60s
    mem_limit: 1g
    cpus: 1
    pids_limit: 1024
    # Erlang reserves memory for as many files as it may open, and engines often allow a billion.
    ulimits: { nofile: 16384 }
    stop_grace_period: 60s

  minio:
    <<: *service
    image: ${MINIO_IMAGE:-pgsty/silo:RELEASE.2026-11-12T00-00-00Z}
    command: [server, --no-compat, /data, --address, ":9000", --console-address, ":9001"]
    environment:
      MINIO_ROOT_USER: image_processor
      MINIO_ROOT_PASSWORD_FILE: /run/secrets/password
      # Without a token, on its port in the network `internal`: how many requests and bytes, and of no object.
      MINIO_PROMETHEUS_AUTH_TYPE: public
      # Deleted objects take room until then. In the default five minutes, one account could fill the disk in spite of its quota.
      MINIO_API_DELETE_CLEANUP_INTERVAL: 2s
    volumes:
      - minio:/data
      - secrets-minio:/run/secrets:ro
    ports: ["127.0.0.1:${MINIO_CONSOLE_PORT:-9001}:9001"]
    networks: [internal, public]
    depends_on: *secrets
    healthcheck:
      test: [CMD, mc, ready, local]
      interval: 3s
      timeout: 5s
      retries: 20
      start_period: 20s
    mem_limit: 1g
    cpus: 1
    pids_limit: 1024
    stop_grace_period: 30s

  # Buckets, and the programs' account. MinIO reads no file of accounts at its start, so its client makes them at each `up`.
  minio-setup:
    <<: *service
    image: ${MINIO_IMAGE:-pgsty/silo:RELEASE.2026-11-12T00-00-00Z}
    entrypoint: [sh, -c, . /run/secrets/client.env && exec sh /run/secrets/minio.sh]
    restart: "no"
    # `scripts/backup` and `scripts/restore` give it the backup's folder.
    security_opt: *reads-host-files
    environment:
      MC_CONFIG_DIR: /tmp/mc
      # The account may read the buckets that are origins.
      SOURCES:
    read_only: true
    cap_drop: [ALL]
    volumes: ["secrets-minio:/run/secrets:ro"]
    # The image's folder for data would become a volume without a name.
    tmpfs: ["/tmp:size=16m", /data]
    networks: [internal]
    depends_on:
      minio: { condition: service_healthy }
    # Its client, mc, takes more than 128 MiB for a moment.
    mem_limit: 512m
    cpus: 1
    pids_limit: 64

  keycloak:
    <<: *service
    image: ${KEYCLOAK_IMAGE:-quay.io/keycloak/keycloak:26.8}
    entrypoint: [bash, /run/secrets/start.sh]
    # Without --optimized, Keycloak still checks that the build fits its options.
    command: [--config-file=/run/secrets/keycloak.conf, start, --import-realm]
    environment:
      KC_DB: postgres
      KC_DB_URL: jdbc:postgresql://postgres:5432/keycloak
      KC_DB_USERNAME: keycloak
      KC_DB_POOL_MAX_SIZE: 20
      # After a restart of PostgreSQL, each dead connection in the pool would fail a request. Keycloak has no option of its own for this.
      QUARKUS_DATASOURCE_JDBC_VALIDATE_ON_BORROW: "true"
      # One issuer, whichever address a token was asked for at.
      KC_HOSTNAME: *issuer
      KC_HTTP_ENABLED: "true"
      KC_PROXY_HEADERS: xforwarded
      KC_HEALTH_ENABLED: "true"
      # One node: no cluster to look for.
      KC_CACHE: local
      # Login pages that one browser may have open. Keycloak keeps each in memory, and with the default of 300 a stranger can fill that.
      KC_SPI_AUTHENTICATION_SESSIONS__INFINISPAN__AUTH_SESSIONS_LIMIT: 5
      # Keycloak would add each unknown parameter of a login to its session, so a user could fill its memory.
      KC_SPI_LOGIN_PROTOCOL__OPENID_CONNECT__ADD_REQ_PARAMS_MAX_NUMBER: 0
      JAVA_OPTS_KC_HEAP: -Xms128m -Xmx512m
    volumes:
      - secrets-keycloak:/run/secrets:ro
      - secrets-realm:/opt/keycloak/data/import:ro
      - keycloak-build:/var/tmp
    networks: [internal, public]
    depends_on:
      <<: *secrets
      postgres: { condition: service_healthy }
    healthcheck:
      # The image has little more than bash, which opens the management port itself.
      test:
        - CMD
        - bash
        - -c
        - exec 3<>/dev/tcp/127.0.0.1/9000 && printf 'GET /health/ready HTTP/1.0\r\n\r\n' >&3 && read -r status <&3 && [[ $$status == *' 200 '* ]]
      interval: 5s
      timeout: 5s
      retries: 24
      start_period: 600s
    mem_limit: 1g
    cpus: 1
    pids_limit: 1024
    stop_grace_period: 30s

  # Finds every gateway and worker there is, by asking for the addresses of those names.
  prometheus:
    <<: *service
    profiles: [observability]
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.13.5}
    # As in observability/prometheus.yml. When this changes, `up` recreates Prometheus, which then reads that file again.
    labels: { image-processor.scraped-ports: "3090,3001" }
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      # The month that the service level objectives are for, and some days to look back from its end.
      - --storage.tsdb.retention.time=35d
      - --storage.tsdb.retention.size=4GB
    read_only: true
    cap_drop: [ALL]
    volumes:
      - prometheus:/prometheus
      - config-prometheus:/etc/prometheus:ro,nocopy
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    networks: [internal, observability]
    depends_on: *secrets
    healthcheck:
      # The image's own tool: it asks a question, which is answered once what was recorded before has been read.
      test: [CMD, promtool, query, instant, "http://127.0.0.1:9090", "vector(1)"]
      interval: 5s
      timeout: 5s
      retries: 24
      start_period: 60s
    mem_limit: 1g
    cpus: 1
    pids_limit: 256
    stop_grace_period: 60s

  grafana:
    <<: *service
    profiles: [observability]
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.4.16}
    environment:
      GF_SECURITY_ADMIN_PASSWORD__FILE: /run/secrets/password
      GF_AUTH_ANONYMOUS_ENABLED: "false"
      GF_USERS_ALLOW_SIGN_UP: "false"
      GF_LOG_MODE: console
      # It calls nobody and fetches nothing.
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_ANALYTICS_CHECK_FOR_PLUGIN_UPDATES: "false"
      GF_NEWS_NEWS_FEED_ENABLED: "false"
      GF_SECURITY_DISABLE_GRAVATAR: "true"
      GF_PLUGINS_PREINSTALL_DISABLED: "true"
    read_only: true
    cap_drop: [ALL]
    tmpfs: ["/tmp:size=64m"]
    volumes:
      - grafana:/var/lib/grafana
      - secrets-grafana:/run/secrets:ro
      - config-grafana:/etc/grafana/provisioning:ro,nocopy
      - config-dashboards:/var/lib/grafana-dashboards:ro
    ports: ["127.0.0.1:${GRAFANA_PORT:-3003}:3000"]
    # Of all the services it sees Prometheus alone.
    networks: [observability]
    depends_on:
      <<: *secrets
      prometheus: { condition: service_healthy }
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:3000/api/health"]
      interval: 5s
      timeout: 5s
      retries: 24
      start_period: 60s
    mem_limit: 512m
    cpus: 1
    pids_limit: 256
    stop_grace_period: 30s

networks:
  # Between the services; nothing enters, and nothing leaves.
  internal:
    internal: true
  # Those with published ports or webhooks to send are in this one too.
  public:
  # Prometheus and Grafana, whose ports are published as well.
  observability:

volumes:
  postgres:
  rabbitmq:
  minio:
  uploads:
  renders:
  proxy:
  keycloak-build:
  secrets:
  secrets-nginx:
  secrets-app:
  secrets-migrate:
  secrets-postgres:
  secrets-redis:
  secrets-rabbitmq:
  secrets-minio:
  secrets-keycloak:
  secrets-realm:
  secrets-grafana:
  config-nginx:
  config-rabbitmq:
  config-prometheus:
  config-grafana:
  config-dashboards:
  prometheus:
  grafana:
