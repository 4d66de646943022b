# Redis as the broker, in RabbitMQ's place:
#   docker compose -f docker-compose.prod.yml -f compose/redis.yml up -d --build --wait --scale worker=3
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
    command: [redis-server, --aclfile, /run/secrets/users.acl, --save, "", --appendonly, "no", --maxmemory, 256mb, --maxmemory-policy, volatile-lru]
    mem_limit: 384m
