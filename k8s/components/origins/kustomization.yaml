# Lets gateways reach the web servers and buckets that are the origins of sources.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
