# Redis as the broker, in RabbitMQ's place:
#   COMPOSE_FILE=docker-compose.prod.yml:compose/redis.yml in `.env`, then: docker compose up -d --build --wait
services:
  gateway: &program
    environment:
      BROKER: redis
      RABBITMQ_URL_FILE: ""
  worker: *program

  rabbitmq:
    scale: 0

  redis:
    # When it is full, it drops the cache's entries, which expire, and keeps the streams.
    command: [redis-server, --aclfile, /run/secrets/users.acl, --save, "", --appendonly, "no", --maxmemory, "${REDIS_MAXMEMORY:-512mb}", --maxmemory-policy, volatile-lru]
