apiVersion: v1
kind: ServiceAccount
metadata:
  name: worker
automountServiceAccountToken: false
---
# No replicas here: an autoscaler, or whoever says `kubectl scale`, decides, and applying this again leaves that alone.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
  labels: { app.kubernetes.io/name: worker }
spec:
  strategy:
    # Each further pod needs connections to PostgreSQL.
    rollingUpdate: { maxSurge: 1 }
  selector:
    matchLabels: { app.kubernetes.io/name: worker }
  template:
    metadata:
      labels: { app.kubernetes.io/name: worker }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "3001"
        prometheus.io/path: /metrics
    spec:
      serviceAccountName: worker
      automountServiceAccountToken: false
      enableServiceLinks: false
      # More than SHUTDOWN_SECONDS (40) for jobs, and than RENDER_SECONDS (30) for the pictures by path beside them.
      terminationGracePeriodSeconds: 80
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: worker }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: worker }
      containers:
        - name: worker
          image: image-processor-worker:2.2.0
          args: [worker]
          envFrom:
            - configMapRef: { name: settings }
          env:
            # The default is one per core of the node. Many small workers scale in small steps.
            - { name: WORKER_PROCESSES, value: "1" }
            - { name: POSTGRES_POOL_SIZE, value: "4" }
          ports:
            - { name: http, containerPort: 3001 }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            # RENDER_MEMORY_BYTES (1 GiB) for each process and for the spare one, and 512 MiB for the worker itself. Request and
            # limit are one: a picture may want it all at any moment, and a node that has promised it to others would kill somebody.
            requests: { cpu: "1", memory: 2560Mi, ephemeral-storage: 2Gi }
            limits: { memory: 2560Mi }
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
            httpGet: { path: /health/ready, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /run/secrets/image-processor, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: { sizeLimit: 2Gi }
        - name: secrets
          secret: { secretName: image-processor, defaultMode: 0440 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: worker
spec:
  maxUnavailable: 25%
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app.kubernetes.io/name: worker }
