# An HTTPRoute of the Gateway API (1.2 or later) in place of the Ingress of overlays/prod.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - route.yaml
patches:
  - patch: |-
      apiVersion: networking.k8s.io/v1
      kind: Ingress
      metadata: { name: gateway }
      $patch: delete
  # The namespace in which your Gateway's proxies run. It may differ from that of the Gateway itself.
  - target: { kind: NetworkPolicy, name: clients }
    patch: |-
      - op: replace
        path: /spec/ingress/0/from/0/namespaceSelector/matchLabels
        value: { kubernetes.io/metadata.name: gateway-system }
