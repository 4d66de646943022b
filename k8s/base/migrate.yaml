apiVersion: v1
kind: ServiceAccount
metadata:
  name: migrate
automountServiceAccountToken: false
---
# A Job cannot be changed once it is there. So each version has one of its own, and it depends on nothing that changes within a version:
# it reads one secret, and no ConfigMap. Applied again while it is there it stays as it is; later it runs again, and finds nothing to do.
apiVersion: batch/v1
kind: Job
metadata:
  name: migrate-2-2-0
  labels: { app.kubernetes.io/name: migrate }
spec:
  # The database may be away for a while: each attempt waits longer than the one before, at most 5 minutes.
  backoffLimit: 20
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: { app.kubernetes.io/name: migrate }
    spec:
      restartPolicy: OnFailure
      serviceAccountName: migrate
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: migrate
          image: image-processor-api:2.2.0
          args: [migrate]
          env:
            - { name: POSTGRES_URL_FILE, value: /run/secrets/image-processor-migrate/postgres_url }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 100m, memory: 128Mi, ephemeral-storage: 16Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            - { name: secrets, mountPath: /run/secrets/image-processor-migrate, readOnly: true }
      volumes:
        - name: tmp
          emptyDir: { sizeLimit: 16Mi }
        - name: secrets
          # Apart from the programs' own: who migrates may change tables, who serves need not.
          secret: { secretName: image-processor-migrate, defaultMode: 0440 }
