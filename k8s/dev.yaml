# Everything for development in one file: kubectl apply -f k8s/dev.yaml
# Written by scripts/render_k8s from k8s/overlays/dev, which is the place to change it.
apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
    pod-security.kubernetes.io/warn: restricted
    pod-security.kubernetes.io/warn-version: latest
  name: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: gateway
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: keycloak
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: migrate
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: minio
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: postgres
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: rabbitmq
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: redis
  namespace: image-processor-dev
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: worker
  namespace: image-processor-dev
---
apiVersion: v1
data:
  ImageProcessor-realm.json: |
    {
      "realm": "ImageProcessor",
      "displayName": "Image processor",
      "enabled": true,
      "sslRequired": "external",
      "registrationAllowed": false,
      "loginWithEmailAllowed": true,
      "resetPasswordAllowed": false,
      "accessCodeLifespanLogin": 300,
      "adminEventsEnabled": true,
      "adminEventsDetailsEnabled": false,
      "attributes": { "adminEventsExpiration": "7776000" },
      "requiredActions": [
        { "alias": "UPDATE_PASSWORD", "providerId": "UPDATE_PASSWORD", "name": "Update Password", "enabled": true, "priority": 30 },
        { "alias": "UPDATE_PROFILE", "providerId": "UPDATE_PROFILE", "name": "Update Profile", "enabled": true, "priority": 40 },
        { "alias": "VERIFY_EMAIL", "providerId": "VERIFY_EMAIL", "name": "Verify Email", "enabled": true, "priority": 50 },
        { "alias": "VERIFY_PROFILE", "providerId": "VERIFY_PROFILE", "name": "Verify Profile", "enabled": true, "priority": 90 }
      ],
      "roles": {
        "realm": [
          { "name": "user", "description": "Uploads images and sees only their own" },
          { "name": "admin", "description": "Sees every image" }
        ]
      },
      "clients": [
        {
          "clientId": "api-gateway-client",
          "name": "Image processor API",
          "enabled": true,
          "protocol": "openid-connect",
          "publicClient": true,
          "standardFlowEnabled": true,
          "implicitFlowEnabled": false,
          "directAccessGrantsEnabled": true,
          "serviceAccountsEnabled": false,
          "fullScopeAllowed": true,
          "redirectUris": ["http://localhost:3000/*", "http://127.0.0.1:3000/*", "http://localhost:30080/*"],
          "webOrigins": ["http://localhost:3000", "http://127.0.0.1:3000", "http://localhost:30080"],
          "attributes": {
            "pkce.code.challenge.method": "S256",
            "post.logout.redirect.uris": "+"
          },
          "defaultClientScopes": ["acr", "basic", "email", "profile", "roles", "web-origins"],
          "protocolMappers": [
            {
              "name": "audience",
              "protocol": "openid-connect",
              "protocolMapper": "oidc-audience-mapper",
              "config": {
                "included.client.audience": "api-gateway-client",
                "access.token.claim": "true",
                "id.token.claim": "false",
                "introspection.token.claim": "true"
              }
            }
          ]
        }
      ],
      "scopeMappings": [{ "client": "api-gateway-client", "roles": ["user", "admin"] }],
      "users": [
        {
          "id": "5f1e0a52-7d0c-4a55-9a0e-3b1f6c2d0001",
          "username": "user",
          "email": "user@example.com",
          "emailVerified": true,
          "firstName": "Uma",
          "lastName": "User",
          "enabled": true,
          "credentials": [{ "type": "password", "value": "password", "temporary": false }],
          "realmRoles": ["default-roles-imageprocessor", "user"]
        },
        {
          "id": "5f1e0a52-7d0c-4a55-9a0e-3b1f6c2d0002",
          "username": "other",
          "email": "other@example.com",
          "emailVerified": true,
          "firstName": "Otto",
          "lastName": "Other",
          "enabled": true,
          "credentials": [{ "type": "password", "value": "password", "temporary": false }],
          "realmRoles": ["default-roles-imageprocessor", "user"]
        },
        {
          "id": "5f1e0a52-7d0c-4a55-9a0e-3b1f6c2d0003",
          "username": "admin-user",
          "email": "admin-user@example.com",
          "emailVerified": true,
          "firstName": "Ada",
          "lastName": "Admin",
          "enabled": true,
          "credentials": [{ "type": "password", "value": "password", "temporary": false }],
          "realmRoles": ["default-roles-imageprocessor", "user", "admin"]
        }
      ]
    }
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: keycloak-realm-d8ghmg8hfm
  namespace: image-processor-dev
---
apiVersion: v1
data:
  rabbitmq.conf: |
    # The container's limit is 1 GiB, whatever the node has.
    vm_memory_high_watermark.absolute = 600MiB
    # Messages stay in memory until this log is full. With the default of 512 MB, half a million of them reach the mark.
    # RabbitMQ 4.3 and later take its size from the container's RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS instead.
    raft.wal_max_size_bytes = 64000000
    disk_free_limit.absolute = 256MiB
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: rabbitmq-db74m642dg
  namespace: image-processor-dev
---
apiVersion: v1
data:
  ENVIRONMENT: development
  GATEWAY_PROXIES: private
  KEYCLOAK_PUBLIC_URL: http://localhost:30081
  KEYCLOAK_URL: http://keycloak:8080
  LINK_KEYS_FILE: /run/secrets/image-processor/link_keys
  METRICS_HOST: 0.0.0.0
  METRICS_PORT: "3090"
  MINIO_ACCESS_KEY_FILE: /run/secrets/image-processor/minio_access_key
  MINIO_ENDPOINT: minio:9000
  MINIO_SECRET_KEY_FILE: /run/secrets/image-processor/minio_secret_key
  POSTGRES_URL_FILE: /run/secrets/image-processor/postgres_url
  PUBLIC_URL: http://localhost:30080
  RABBITMQ_URL_FILE: /run/secrets/image-processor/rabbitmq_url
  REDIS_URL_FILE: /run/secrets/image-processor/redis_url
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: settings-tg7kkbmcg9
  namespace: image-processor-dev
---
apiVersion: v1
data:
  link_keys: NjQ2NTc2NjU2YzZmNzA2ZDY1NmU3NDIwNmI2NTc5MjE=
  minio_access_key: bWluaW9hZG1pbg==
  minio_secret_key: bWluaW9hZG1pbg==
  postgres_url: |
    cG9zdGdyZXNxbDovL2ltYWdlX3Byb2Nlc3NvcjppbWFnZV9wcm9jZXNzb3JAcG9zdGdyZX
    M6NTQzMi9pbWFnZV9wcm9jZXNzb3I=
  rabbitmq_url: |
    YW1xcDovL2ltYWdlX3Byb2Nlc3NvcjppbWFnZV9wcm9jZXNzb3JAcmFiYml0bXE6NTY3Mi
    8=
  redis_url: cmVkaXM6Ly9yZWRpczo2Mzc5LzA=
kind: Secret
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: image-processor
  namespace: image-processor-dev
type: Opaque
---
apiVersion: v1
data:
  postgres_url: |
    cG9zdGdyZXNxbDovL2ltYWdlX3Byb2Nlc3NvcjppbWFnZV9wcm9jZXNzb3JAcG9zdGdyZX
    M6NTQzMi9pbWFnZV9wcm9jZXNzb3I=
kind: Secret
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: image-processor-migrate
  namespace: image-processor-dev
type: Opaque
---
apiVersion: v1
data:
  keycloak_admin_password: YWRtaW4=
  minio_password: bWluaW9hZG1pbg==
  postgres_password: aW1hZ2VfcHJvY2Vzc29y
  rabbitmq_password: aW1hZ2VfcHJvY2Vzc29y
kind: Secret
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: infrastructure
  namespace: image-processor-dev
type: Opaque
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: gateway
    app.kubernetes.io/part-of: image-processor
  name: gateway
  namespace: image-processor-dev
spec:
  ports:
  - name: http
    nodePort: 30080
    port: 80
    targetPort: http
  selector:
    app.kubernetes.io/name: gateway
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: keycloak
    app.kubernetes.io/part-of: image-processor
  name: keycloak
  namespace: image-processor-dev
spec:
  ports:
  - name: http
    nodePort: 30081
    port: 8080
    targetPort: http
  selector:
    app.kubernetes.io/name: keycloak
  type: NodePort
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: minio
    app.kubernetes.io/part-of: image-processor
  name: minio
  namespace: image-processor-dev
spec:
  ports:
  - name: s3
    port: 9000
    targetPort: s3
  - name: console
    port: 9001
    targetPort: console
  selector:
    app.kubernetes.io/name: minio
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: postgres
    app.kubernetes.io/part-of: image-processor
  name: postgres
  namespace: image-processor-dev
spec:
  ports:
  - name: postgres
    port: 5432
    targetPort: postgres
  selector:
    app.kubernetes.io/name: postgres
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: rabbitmq
    app.kubernetes.io/part-of: image-processor
  name: rabbitmq
  namespace: image-processor-dev
spec:
  ports:
  - name: amqp
    port: 5672
    targetPort: amqp
  - name: management
    port: 15672
    targetPort: management
  selector:
    app.kubernetes.io/name: rabbitmq
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: image-processor
  name: redis
  namespace: image-processor-dev
spec:
  ports:
  - name: redis
    port: 6379
    targetPort: redis
  selector:
    app.kubernetes.io/name: redis
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: gateway
    app.kubernetes.io/part-of: image-processor
  name: gateway
  namespace: image-processor-dev
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: gateway
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "3090"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/name: gateway
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - gateway
        envFrom:
        - configMapRef:
            name: settings-tg7kkbmcg9
        image: image-processor-api:2.2.0
        lifecycle:
          preStop:
            exec:
              command:
              - sleep
              - "10"
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /health
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: gateway
        ports:
        - containerPort: 3000
          name: http
        - containerPort: 3090
          name: metrics
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /health/ready
            port: http
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            ephemeral-storage: 512Mi
            memory: 384Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 90
          httpGet:
            path: /health
            port: http
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/secrets/image-processor
          name: secrets
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: gateway
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: gateway
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: gateway
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          sizeLimit: 15Gi
        name: tmp
      - name: secrets
        secret:
          defaultMode: 288
          secretName: image-processor
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/name: worker
    app.kubernetes.io/part-of: image-processor
  name: worker
  namespace: image-processor-dev
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: worker
  strategy:
    rollingUpdate:
      maxSurge: 1
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "3001"
        prometheus.io/scrape: "true"
      labels:
        app.kubernetes.io/name: worker
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - worker
        env:
        - name: WORKER_PROCESSES
          value: "1"
        - name: POSTGRES_POOL_SIZE
          value: "4"
        envFrom:
        - configMapRef:
            name: settings-tg7kkbmcg9
        image: image-processor-worker:2.2.0
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /health
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: worker
        ports:
        - containerPort: 3001
          name: http
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /health/ready
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        resources:
          limits:
            memory: 2560Mi
          requests:
            cpu: 100m
            ephemeral-storage: 512Mi
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 90
          httpGet:
            path: /health
            port: http
          periodSeconds: 2
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/secrets/image-processor
          name: secrets
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: worker
      terminationGracePeriodSeconds: 80
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: worker
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: worker
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir:
          sizeLimit: 2Gi
        name: tmp
      - name: secrets
        secret:
          defaultMode: 288
          secretName: image-processor
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: keycloak
    app.kubernetes.io/part-of: image-processor
  name: keycloak
  namespace: image-processor-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: keycloak
  serviceName: keycloak
  template:
    metadata:
      labels:
        app.kubernetes.io/name: keycloak
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - start-dev
        - --import-realm
        env:
        - name: KC_BOOTSTRAP_ADMIN_USERNAME
          value: admin
        - name: KC_BOOTSTRAP_ADMIN_PASSWORD
          valueFrom:
            secretKeyRef:
              key: keycloak_admin_password
              name: infrastructure
        - name: KC_HOSTNAME
          value: http://localhost:30081
        - name: KC_HEALTH_ENABLED
          value: "true"
        - name: JAVA_OPTS_KC_HEAP
          value: -Xms128m -Xmx512m
        image: quay.io/keycloak/keycloak:26.8
        name: keycloak
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 9000
          name: management
        readinessProbe:
          httpGet:
            path: /health/ready
            port: management
          periodSeconds: 5
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            ephemeral-storage: 1Gi
            memory: 640Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /opt/keycloak/lib/quarkus
          name: build
        - mountPath: /opt/keycloak/data
          name: work
        - mountPath: /opt/keycloak/data/h2
          name: data
        - mountPath: /opt/keycloak/data/import
          name: realm
          readOnly: true
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      initContainers:
      - command:
        - cp
        - -R
        - /opt/keycloak/lib/quarkus/.
        - /quarkus/
        image: quay.io/keycloak/keycloak:26.8
        name: copy-build
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /quarkus
          name: build
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: keycloak
      volumes:
      - configMap:
          name: keycloak-realm-d8ghmg8hfm
        name: realm
      - emptyDir:
          sizeLimit: 512Mi
        name: build
      - emptyDir:
          sizeLimit: 256Mi
        name: work
      - emptyDir:
          sizeLimit: 256Mi
        name: tmp
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/part-of: image-processor
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: minio
    app.kubernetes.io/part-of: image-processor
  name: minio
  namespace: image-processor-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: minio
  serviceName: minio
  template:
    metadata:
      labels:
        app.kubernetes.io/name: minio
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - server
        - --no-compat
        - /data/objects
        - --address
        - :9000
        - --console-address
        - :9001
        - --certs-dir
        - /tmp/certs
        env:
        - name: MINIO_API_DELETE_CLEANUP_INTERVAL
          value: 2s
        - name: MINIO_ROOT_USER
          value: minioadmin
        - name: MINIO_ROOT_PASSWORD
          valueFrom:
            secretKeyRef:
              key: minio_password
              name: infrastructure
        image: pgsty/silo:RELEASE.2026-11-12T00-00-00Z
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /minio/health/live
            port: s3
          periodSeconds: 10
          timeoutSeconds: 5
        name: minio
        ports:
        - containerPort: 9000
          name: s3
        - containerPort: 9001
          name: console
        readinessProbe:
          httpGet:
            path: /minio/health/ready
            port: s3
          periodSeconds: 3
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 50m
            ephemeral-storage: 256Mi
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: minio
      volumes:
      - emptyDir:
          sizeLimit: 256Mi
        name: tmp
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/part-of: image-processor
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 5Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: postgres
    app.kubernetes.io/part-of: image-processor
  name: postgres
  namespace: image-processor-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: postgres
  serviceName: postgres
  template:
    metadata:
      labels:
        app.kubernetes.io/name: postgres
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POSTGRES_USER
          value: image_processor
        - name: POSTGRES_DB
          value: image_processor
        - name: POSTGRES_PASSWORD
          valueFrom:
            secretKeyRef:
              key: postgres_password
              name: infrastructure
        - name: PGDATA
          value: /var/lib/postgresql/data/pgdata
        image: postgres:17
        name: postgres
        ports:
        - containerPort: 5432
          name: postgres
        readinessProbe:
          exec:
            command:
            - pg_isready
            - -h
            - 127.0.0.1
            - -U
            - image_processor
            - -d
            - image_processor
          periodSeconds: 3
          timeoutSeconds: 5
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 100m
            ephemeral-storage: 80Mi
            memory: 256Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /var/lib/postgresql/data
          name: data
        - mountPath: /var/run/postgresql
          name: run
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: postgres
      terminationGracePeriodSeconds: 60
      volumes:
      - emptyDir:
          sizeLimit: 16Mi
        name: run
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/part-of: image-processor
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 2Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: rabbitmq
    app.kubernetes.io/part-of: image-processor
  name: rabbitmq
  namespace: image-processor-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: rabbitmq
  serviceName: rabbitmq
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rabbitmq
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - command:
        - sh
        - -c
        - ulimit -n 16384 && exec docker-entrypoint.sh rabbitmq-server
        env:
        - name: RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS
          value: -rabbit quorum_wal_max_size_bytes 64000000
        - name: RABBITMQ_DEFAULT_USER
          value: image_processor
        - name: RABBITMQ_DEFAULT_PASS
          valueFrom:
            secretKeyRef:
              key: rabbitmq_password
              name: infrastructure
        image: rabbitmq:4.4-management
        name: rabbitmq
        ports:
        - containerPort: 5672
          name: amqp
        - containerPort: 15672
          name: management
        readinessProbe:
          periodSeconds: 5
          tcpSocket:
            port: amqp
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            ephemeral-storage: 192Mi
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /var/lib/rabbitmq
          name: home
        - mountPath: /var/lib/rabbitmq/mnesia
          name: data
        - mountPath: /etc/rabbitmq/conf.d/90-kubernetes.conf
          name: config
          readOnly: true
          subPath: rabbitmq.conf
        - mountPath: /var/log/rabbitmq
          name: log
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: rabbitmq
      terminationGracePeriodSeconds: 60
      volumes:
      - configMap:
          name: rabbitmq-db74m642dg
        name: config
      - emptyDir:
          sizeLimit: 64Mi
        name: home
      - emptyDir:
          sizeLimit: 64Mi
        name: log
      - emptyDir:
          sizeLimit: 64Mi
        name: tmp
  volumeClaimTemplates:
  - metadata:
      labels:
        app.kubernetes.io/part-of: image-processor
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 2Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/name: redis
    app.kubernetes.io/part-of: image-processor
  name: redis
  namespace: image-processor-dev
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: redis
  serviceName: redis
  template:
    metadata:
      labels:
        app.kubernetes.io/name: redis
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - redis-server
        - --save
        - ""
        - --appendonly
        - "no"
        - --maxmemory
        - 128mb
        - --maxmemory-policy
        - allkeys-lru
        image: redis:8
        name: redis
        ports:
        - containerPort: 6379
          name: redis
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - redis-cli ping | grep -q PONG
          periodSeconds: 3
          timeoutSeconds: 5
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 999
        runAsNonRoot: true
        runAsUser: 999
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: redis
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: gateway
  namespace: image-processor-dev
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: gateway
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: worker
  namespace: image-processor-dev
spec:
  maxUnavailable: 25%
  selector:
    matchLabels:
      app.kubernetes.io/name: worker
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/name: migrate
    app.kubernetes.io/part-of: image-processor
  name: migrate-2-2-0
  namespace: image-processor-dev
spec:
  backoffLimit: 20
  template:
    metadata:
      labels:
        app.kubernetes.io/name: migrate
        app.kubernetes.io/part-of: image-processor
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - migrate
        env:
        - name: POSTGRES_URL_FILE
          value: /run/secrets/image-processor-migrate/postgres_url
        image: image-processor-api:2.2.0
        name: migrate
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 100m
            ephemeral-storage: 16Mi
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /tmp
          name: tmp
        - mountPath: /run/secrets/image-processor-migrate
          name: secrets
          readOnly: true
      enableServiceLinks: false
      initContainers:
      - command:
        - sh
        - -c
        - until pg_isready -q -h postgres -U image_processor; do sleep 1; done
        image: postgres:17
        name: wait-for-postgres
        resources:
          limits:
            memory: 64Mi
          requests:
            cpu: 10m
            memory: 16Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      restartPolicy: OnFailure
      securityContext:
        fsGroup: 10001
        runAsGroup: 10001
        runAsNonRoot: true
        runAsUser: 10001
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: migrate
      volumes:
      - emptyDir:
          sizeLimit: 16Mi
        name: tmp
      - name: secrets
        secret:
          defaultMode: 288
          secretName: image-processor-migrate
  ttlSecondsAfterFinished: 3600
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: clients
  namespace: image-processor-dev
spec:
  ingress:
  - ports:
    - port: 3000
      protocol: TCP
    - port: 8080
      protocol: TCP
  podSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - gateway
      - keycloak
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: deny-all
  namespace: image-processor-dev
spec:
  podSelector: {}
  policyTypes:
  - Ingress
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: dns
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  podSelector: {}
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: gateway-to-keycloak
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 8080
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: keycloak
  podSelector:
    matchLabels:
      app.kubernetes.io/name: gateway
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: metrics
  namespace: image-processor-dev
spec:
  ingress:
  - from:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
    ports:
    - port: 3000
      protocol: TCP
    - port: 3001
      protocol: TCP
    - port: 3090
      protocol: TCP
  podSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - gateway
      - worker
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: migrate-to-postgres
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 5432
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: postgres
  podSelector:
    matchLabels:
      app.kubernetes.io/name: migrate
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: minio
  namespace: image-processor-dev
spec:
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values:
          - gateway
          - worker
    ports:
    - port: 9000
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: minio
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: postgres
  namespace: image-processor-dev
spec:
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values:
          - gateway
          - worker
          - migrate
    ports:
    - port: 5432
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: postgres
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: programs-to-minio
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 9000
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: minio
  podSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - gateway
      - worker
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: programs-to-services
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 5432
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: postgres
  - ports:
    - port: 6379
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: redis
  - ports:
    - port: 5672
      protocol: TCP
    to:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: rabbitmq
  podSelector:
    matchExpressions:
    - key: app.kubernetes.io/name
      operator: In
      values:
      - gateway
      - worker
  policyTypes:
  - Egress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: rabbitmq
  namespace: image-processor-dev
spec:
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values:
          - gateway
          - worker
    ports:
    - port: 5672
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rabbitmq
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: redis
  namespace: image-processor-dev
spec:
  ingress:
  - from:
    - podSelector:
        matchExpressions:
        - key: app.kubernetes.io/name
          operator: In
          values:
          - gateway
          - worker
    ports:
    - port: 6379
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: redis
  policyTypes:
  - Ingress
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/part-of: image-processor
  name: webhooks
  namespace: image-processor-dev
spec:
  egress:
  - ports:
    - port: 443
      protocol: TCP
    to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except:
        - 10.0.0.0/8
        - 100.64.0.0/10
        - 127.0.0.0/8
        - 169.254.0.0/16
        - 172.16.0.0/12
        - 192.168.0.0/16
    - ipBlock:
        cidr: 2000::/3
  podSelector:
    matchLabels:
      app.kubernetes.io/name: worker
  policyTypes:
  - Egress
