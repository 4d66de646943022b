# By port, to any address. Where the origins' addresses are known, `to: [{ ipBlock: { cidr: … } }]` narrows it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: origins
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: gateway }
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 80, protocol: TCP }
        - { port: 443, protocol: TCP }
