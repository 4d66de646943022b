# Runs gateways and workers with the plugin: see README.md. Paths begin at the folder of docker-compose.prod.yml.
services:
  gateway:
    image: image-processor-api-cutout
    build:
      context: examples/cutout
      dockerfile: Dockerfile
      target: gateway
      args:
        BASE: ${GATEWAY_IMAGE:-image-processor-api}
  worker:
    image: image-processor-worker-cutout
    build:
      context: examples/cutout
      dockerfile: Dockerfile
      target: worker
      args:
        BASE: ${WORKER_IMAGE:-image-processor-worker}
    environment:
      RENDER_MEMORY_BYTES: ${RENDER_MEMORY_BYTES:-1610612736}
    mem_limit: ${WORKER_MEMORY:-4g}
