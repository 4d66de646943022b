apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: gateway
  annotations:
    # The gateway says itself, and as problem+json, what is too large: MAX_FILE_BYTES (50 MiB) and the form around it have to come through.
    nginx.ingress.kubernetes.io/proxy-body-size: 56m
    # It judges an upload while it arrives, and refuses early; nothing is kept on the way.
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    # Longer than `Prefer: wait=30`, and than the gateway waits for a slow client.
    nginx.ingress.kubernetes.io/proxy-read-timeout: "300"
    nginx.ingress.kubernetes.io/proxy-send-timeout: "300"
spec:
  ingressClassName: nginx
  tls:
    - hosts: [images.example.com]
      secretName: gateway-tls
  rules:
    - host: images.example.com
      http:
        paths:
          # What clients ask. Not /metrics, and not /health/ready, which say more of the system than they need to know.
          - path: /api
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /i
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /s
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /imgproxy
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /thumbor
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /cloudinary
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /t
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /upload
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /status
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /image
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /
            pathType: Exact
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /static
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /docs
            pathType: Prefix
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /openapi.json
            # ingress-nginx 1.12.0 to 1.12.5, 1.13.0 and 1.13.1 refuse a dot in a path of the other types.
            pathType: ImplementationSpecific
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /health
            pathType: Exact
            backend: { service: { name: gateway, port: { name: http } } }
          - path: /healthcheck
            pathType: Exact
            backend: { service: { name: gateway, port: { name: http } } }
