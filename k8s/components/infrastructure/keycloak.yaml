apiVersion: v1
kind: ServiceAccount
metadata:
  name: keycloak
automountServiceAccountToken: false
---
apiVersion: v1
kind: Service
metadata:
  name: keycloak
  labels: { app.kubernetes.io/name: keycloak }
spec:
  type: NodePort
  selector: { app.kubernetes.io/name: keycloak }
  ports:
    - { name: http, port: 8080, targetPort: http, nodePort: 30081 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: keycloak
  labels: { app.kubernetes.io/name: keycloak }
spec:
  serviceName: keycloak
  replicas: 1
  selector:
    matchLabels: { app.kubernetes.io/name: keycloak }
  template:
    metadata:
      labels: { app.kubernetes.io/name: keycloak }
    spec:
      serviceAccountName: keycloak
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        # Keycloak builds itself for its options at the first start, into this folder of its own.
        - name: copy-build
          image: quay.io/keycloak/keycloak:26.8
          command: [cp, -R, /opt/keycloak/lib/quarkus/., /quarkus/]
          securityContext: &container
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: build, mountPath: /quarkus }
      containers:
        - name: keycloak
          image: quay.io/keycloak/keycloak:26.8
          args: [start-dev, --import-realm]
          env:
            - { name: KC_BOOTSTRAP_ADMIN_USERNAME, value: admin }
            - name: KC_BOOTSTRAP_ADMIN_PASSWORD
              valueFrom:
                secretKeyRef: { name: infrastructure, key: keycloak_admin_password }
            # One issuer, whichever address a token was asked for at.
            - { name: KC_HOSTNAME, value: "http://localhost:30081" }
            - { name: KC_HEALTH_ENABLED, value: "true" }
            - { name: JAVA_OPTS_KC_HEAP, value: -Xms128m -Xmx512m }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: management, containerPort: 9000 }
          securityContext: *container
          resources:
            requests: { cpu: 100m, memory: 640Mi, ephemeral-storage: 1Gi }
            limits: { memory: 1Gi }
          readinessProbe:
            httpGet: { path: /health/ready, port: management }
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - { name: build, mountPath: /opt/keycloak/lib/quarkus }
            - { name: work, mountPath: /opt/keycloak/data }
            - { name: data, mountPath: /opt/keycloak/data/h2 }
            - { name: realm, mountPath: /opt/keycloak/data/import, readOnly: true }
            - { name: tmp, mountPath: /tmp }
      volumes:
        - name: realm
          configMap: { name: keycloak-realm }
        - name: build
          emptyDir: { sizeLimit: 512Mi }
        - name: work
          emptyDir: { sizeLimit: 256Mi }
        - name: tmp
          emptyDir: { sizeLimit: 256Mi }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Gi }
