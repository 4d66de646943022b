# PostgreSQL, Redis, RabbitMQ and Keycloak, one small pod each, with passwords that everybody knows: for development.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - postgres.yaml
  - redis.yaml
  - rabbitmq.yaml
  - keycloak.yaml
  - network.yaml
  # A file of another folder cannot be read from here, but a folder can be built.
  - ../../../keycloak
configMapGenerator:
  - name: settings
    behavior: merge
    literals:
      - ENVIRONMENT=development
      - KEYCLOAK_URL=http://keycloak:8080
      # Where clients see it: the issuer in their tokens.
      - KEYCLOAK_PUBLIC_URL=http://localhost:30081
      - PUBLIC_URL=http://localhost:30080
  - name: rabbitmq
    files: [rabbitmq.conf]
secretGenerator:
  - name: image-processor
    options: { disableNameSuffixHash: true }
    literals:
      - postgres_url=postgresql://image_processor:image_processor@postgres:5432/image_processor
      - redis_url=redis://redis:6379/0
      - rabbitmq_url=amqp://image_processor:image_processor@rabbitmq:5672/
      - link_keys=646576656c6f706d656e74206b657921
  - name: image-processor-migrate
    options: { disableNameSuffixHash: true }
    literals:
      - postgres_url=postgresql://image_processor:image_processor@postgres:5432/image_processor
  - name: infrastructure
    options: { disableNameSuffixHash: true }
    literals:
      - postgres_password=image_processor
      - rabbitmq_password=image_processor
      - keycloak_admin_password=admin
patches:
  - target: { kind: Service, name: gateway }
    patch: |-
      - { op: add, path: /spec/type, value: NodePort }
      - { op: add, path: /spec/ports/0/nodePort, value: 30080 }
  # All of it fits a node with two cores, also during a rollout. Pods may use more than they request.
  - target: { kind: Deployment, name: gateway }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 100m }
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests/ephemeral-storage, value: 512Mi }
  - target: { kind: Deployment, name: worker }
    patch: |-
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests, value: { cpu: 100m, memory: 1Gi, ephemeral-storage: 512Mi } }
  # A first start pulls images for minutes; the Job need not fail and back off meanwhile.
  - target: { kind: Job }
    patch: |-
      apiVersion: batch/v1
      kind: Job
      metadata:
        name: any
      spec:
        template:
          spec:
            initContainers:
              - name: wait-for-postgres
                image: postgres:17
                command: [sh, -c, "until pg_isready -q -h postgres -U image_processor; do sleep 1; done"]
                securityContext:
                  allowPrivilegeEscalation: false
                  readOnlyRootFilesystem: true
                  capabilities: { drop: [ALL] }
                resources:
                  requests: { cpu: 10m, memory: 16Mi }
                  limits: { memory: 64Mi }
