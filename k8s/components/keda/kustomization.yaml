# Scales workers by image_processor_workers_wanted and the length of the queues, with KEDA (2.17.1 or later).
# Not together with components/backlog-hpa: both would scale the same Deployment. KEDA refuses one that an HPA scales already, and its
# own HPA has the name of the other component's: there are never two.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - scaled-object.yaml
  - worker-metrics.yaml
configMapGenerator:
  # Of use to kustomize alone, which leaves it out in the end: components/private-ca put before this one brings one of this name, which is
  # an error. Without that KEDA would silently not be told of the CA.
  - name: private-ca-comes-after-keda
    options:
      disableNameSuffixHash: true
      annotations: { config.kubernetes.io/local-config: "true" }
