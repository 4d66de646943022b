# The fewest parts: Redis is broker and cache, and pictures are on a volume. Passwords and node ports are those of overlays/dev.
#   kubectl apply -k k8s/overlays/small
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: image-processor-small
resources:
  - ../../base
components:
  - ../../components/infrastructure
  - ../../components/volume
  - ../../components/redis-broker
patches:
  - target: { name: rabbitmq }
    patch: |-
      apiVersion: v1
      kind: Any
      metadata: { name: rabbitmq }
      $patch: delete
  - target: { kind: Secret, name: image-processor }
    patch: |-
      - { op: remove, path: /data/rabbitmq_url }
  - target: { kind: NetworkPolicy, name: programs-to-services }
    patch: |-
      - { op: test, path: /spec/egress/2/ports/0/port, value: 5672 }
      - { op: remove, path: /spec/egress/2 }
  # When Redis is full, it drops the cache's entries, which expire, and keeps the streams.
  - target: { kind: StatefulSet, name: redis }
    patch: |-
      - { op: test, path: /spec/template/spec/containers/0/args/8, value: allkeys-lru }
      - { op: replace, path: /spec/template/spec/containers/0/args/8, value: volatile-lru }
labels:
  - pairs: { app.kubernetes.io/part-of: image-processor }
    includeTemplates: true
