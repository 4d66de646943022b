# Lets the Job migrate a database of an earlier major version.
# Add it only for that upgrade: see docs/operations/upgrading-from-1.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: Job, labelSelector: app.kubernetes.io/name=migrate }
    patch: '[{ "op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--major" }]'
