# Scales workers by image_processor_workers_wanted, with Prometheus and an adapter that serves external metrics, for clusters without
# KEDA. prometheus-adapter-values.yaml has the rule. Not together with components/keda: both would scale the same Deployment.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - horizontal-pod-autoscaler.yaml
