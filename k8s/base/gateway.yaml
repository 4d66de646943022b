apiVersion: v1
kind: ServiceAccount
metadata:
  name: gateway
automountServiceAccountToken: false
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  labels: { app.kubernetes.io/name: gateway }
spec:
  selector: { app.kubernetes.io/name: gateway }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# No replicas here: an autoscaler, or whoever says `kubectl scale`, decides, and applying this again leaves that alone.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gateway
  labels: { app.kubernetes.io/name: gateway }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: gateway }
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: gateway }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "3090"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: gateway
      automountServiceAccountToken: false
      # Else the Service "gateway" sets GATEWAY_PORT=tcp://…, which is a setting of ours.
      enableServiceLinks: false
      # preStop's 10 seconds, SHUTDOWN_SECONDS (40) in which running requests may end, and some to spare.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        # Of the secrets' files, and of a volume where there is one.
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: gateway }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: gateway }
      containers:
        - name: gateway
          image: image-processor-api:2.2.0
          args: [gateway]
          envFrom:
            - configMapRef: { name: settings }
          ports:
            - { name: http, containerPort: 3000 }
            - { name: metrics, containerPort: 3090 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            # The disk space is enough for 80 of the largest files at once. `tmp` may grow beyond it while the node has room.
            requests: { cpu: 500m, memory: 384Mi, ephemeral-storage: 4Gi }
            limits: { memory: 1Gi }
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 90
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            # Answers within 3 seconds, whatever hangs.
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              # A pod that ends is still sent requests until every node and load balancer knows; it answers them meanwhile.
              exec: { command: [sleep, "10"] }
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /run/secrets/image-processor, readOnly: true }
      volumes:
        - name: tmp
          # Files while they are received: MAX_CONCURRENT_UPLOADS (200) and 64 from origins, each up to MAX_FILE_BYTES (50 MiB).
          # And 2 GiB of large variants while they are sent. A pod over it is evicted.
          emptyDir: { sizeLimit: 15Gi }
        - name: secrets
          secret: { secretName: image-processor, defaultMode: 0440 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gateway
spec:
  # Not minAvailable: with one replica that would let no node ever be drained.
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app.kubernetes.io/name: gateway }
