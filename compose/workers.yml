# Only workers, for the stack on another machine. `scripts/join` runs this file, with paths that begin at the checkout.
x-program: &program
  image: ${WORKER_IMAGE:-image-processor-worker}
  security_opt: ["no-new-privileges:true"]
  read_only: true
  cap_drop: [ALL]
  ulimits: { core: 0 }
  logging:
    driver: json-file
    options: { max-size: 10m, max-file: "3" }

services:
  # Confined and sized as in docker-compose.prod.yml, which gives the reasons.
  worker:
    <<: *program
    restart: unless-stopped
    build:
      context: ${BUILD_CONTEXT:-.}
      dockerfile: Dockerfile.worker
      args:
        SIMD: ${SIMD:-sse4}
        PILLOW: ${PILLOW:-simd}
        EXTRAS: ${EXTRAS:-}
    hostname: ${MACHINE_NAME:-}
    # So the services have the same URLs as on the first machine.
    extra_hosts:
      postgres: &first ${SHARED_ADDRESS:-127.0.0.1}
      redis: *first
      rabbitmq: *first
      minio: *first
    env_file:
      - { path: "${WORKERS_FILE:-workers.env}", required: false }
      - { path: "${ENV_FILE:-.env}", required: false }
    # The secrets arrive as files, so that `docker inspect` doesn't show them.
    environment:
      POSTGRES_URL: ""
      REDIS_URL: ""
      RABBITMQ_URL: ""
      MINIO_ACCESS_KEY: ""
      MINIO_SECRET_KEY: ""
      LINK_KEYS: ""
      POSTGRES_URL_FILE: /run/secrets/postgres_url
      REDIS_URL_FILE: /run/secrets/redis_url
      RABBITMQ_URL_FILE: ${RABBITMQ_URL:+/run/secrets/rabbitmq_url}
      MINIO_ACCESS_KEY_FILE: ${MINIO_ACCESS_KEY:+/run/secrets/minio_access_key}
      MINIO_SECRET_KEY_FILE: ${MINIO_SECRET_KEY:+/run/secrets/minio_secret_key}
      LINK_KEYS_FILE: /run/secrets/link_keys
    volumes: ["secrets-app:/run/secrets:ro", "renders:/tmp"]
    mem_limit: ${WORKER_MEMORY:-2560m}
    cpus: ${WORKER_CPUS:-1}
    pids_limit: 256
    stop_grace_period: 80s

  # Writes those files.
  secrets:
    <<: *program
    profiles: [setup]
    pull_policy: never
    user: "0"
    network_mode: none
    volumes: ["secrets-app:/run/secrets"]

volumes:
  secrets-app:
  renders:
