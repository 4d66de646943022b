# For the Helm chart prometheus-community/prometheus-adapter:
#   helm upgrade --install prometheus-adapter prometheus-community/prometheus-adapter -n monitoring -f k8s/components/backlog-hpa/prometheus-adapter-values.yaml
prometheus:
  url: http://prometheus.monitoring.svc
  port: 9090
rules:
  default: false
  external:
    - seriesQuery: image_processor_backlog{namespace!=""}
      name: { as: image_processor_backlog }
      resources:
        overrides:
          namespace: { resource: namespace }
      # Serves 30, the autoscaler's target, for each worker that is wanted. The backlog counts only if no worker has that gauge (1.31.0
      # and earlier). Both share one name, because an autoscaler with two metrics takes the higher, and never shrinks while one is missing.
      # Every worker exports the whole system's numbers, hence `max`. `>= 0` drops the NaN of gateways and of workers that are starting.
      metricsQuery: >-
        30 * max(image_processor_workers_wanted{<<.LabelMatchers>>} >= 0)
        or sum(max by (status) (image_processor_backlog{<<.LabelMatchers>>} >= 0))
