# PostgreSQL 18, on a volume of its own.
#   COMPOSE_FILE=docker-compose.prod.yml:compose/postgres-18.yml in `.env`, before files of your own
# The volume starts empty. If the stack has data, follow docs/operations/backup.md#upgrade-postgresql.
services:
  postgres:
    # Not POSTGRES_IMAGE, which may still name 17. That image would keep its data outside this volume.
    image: &image ${POSTGRES_18_IMAGE:-postgres:18}
    # The image keeps its data in 18/docker, and refuses a mount at /var/lib/postgresql/data.
    volumes: !override
      - postgres-18:/var/lib/postgresql
      - secrets-postgres:/run/secrets:ro
      - secrets-postgres:/docker-entrypoint-initdb.d:ro

  secrets:
    image: *image
    tmpfs: !override [/var/lib/postgresql]

volumes:
  postgres-18:
