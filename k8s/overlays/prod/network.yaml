# The services are outside the cluster. Put their addresses into the two `to` lines below, and remove the `#`.
# Until then, these ports are open to any address. Policies add up, so `webhooks` in the base then keeps workers out of no private network.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: programs-to-services
spec:
  podSelector:
    matchExpressions:
      - { key: app.kubernetes.io/name, operator: In, values: [gateway, worker] }
  policyTypes: [Egress]
  egress:
    - ports:
        # PostgreSQL, Redis, RabbitMQ over TLS, MinIO and Keycloak over HTTPS
        - { port: 5432, protocol: TCP }
        - { port: 6379, protocol: TCP }
        - { port: 5671, protocol: TCP }
        - { port: 443, protocol: TCP }
      # to: [{ ipBlock: { cidr: 192.0.2.0/28 } }, { ipBlock: { cidr: 198.51.100.7/32 } }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: migrate-to-postgres
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: migrate }
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 5432, protocol: TCP }
      # to: [{ ipBlock: { cidr: 192.0.2.1/32 } }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: clients
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: gateway }
  policyTypes: [Ingress]
  ingress:
    - from:
        # The namespace of the ingress controller.
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: ingress-nginx }
      ports:
        - { port: 3000, protocol: TCP }
