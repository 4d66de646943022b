apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: gateway
spec:
  # Your cluster's Gateway, and its listener with the certificate. The listener's `allowedRoutes` must admit this namespace.
  parentRefs:
    - { name: public, namespace: gateway-system, sectionName: https }
  hostnames: [images.example.com]
  rules:
    # Not /metrics and /health/ready, which are for operators.
    - matches:
        - path: { type: PathPrefix, value: /api }
        - path: { type: PathPrefix, value: /i }
        - path: { type: PathPrefix, value: /s }
        - path: { type: PathPrefix, value: /imgproxy }
        - path: { type: PathPrefix, value: /thumbor }
        - path: { type: PathPrefix, value: /cloudinary }
        - path: { type: PathPrefix, value: /t }
        - path: { type: PathPrefix, value: /upload }
        - path: { type: PathPrefix, value: /status }
        - path: { type: PathPrefix, value: /image }
        - path: { type: Exact, value: / }
        - path: { type: PathPrefix, value: /static }
        - path: { type: PathPrefix, value: /docs }
        - path: { type: Exact, value: /openapi.json }
        - path: { type: Exact, value: /health }
        - path: { type: Exact, value: /healthcheck }
      # No limit: event streams last, and some proxies end a request after 15 seconds by default.
      timeouts: { request: 0s }
      backendRefs:
        - { name: gateway, port: 80 }
