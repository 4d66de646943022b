apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: rabbitmq
spec:
  secretTargetRef:
    # https://USER:PASSWORD@HOST:PORT/VHOST of the management API; %2F for the virtual host "/". The user needs the tag `management` and
    # permissions of any kind there, even to nothing (docs/operations/security.md).
    - { parameter: host, name: image-processor-keda, key: rabbitmq_management_url }
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: worker
spec:
  scaleTargetRef: { name: worker }
  # Never none: the dispatcher, which brings back what a queue lost, runs in workers.
  minReplicaCount: 1
  maxReplicaCount: 10
  pollingInterval: 15
  fallback:
    # A trigger that fails asks for the workers that run. The others can still add more.
    failureThreshold: 3
    behavior: currentReplicas
    replicas: 2
  advanced:
    horizontalPodAutoscalerConfig:
      name: worker
      behavior:
        scaleUp:
          stabilizationWindowSeconds: 0
          policies:
            - { type: Percent, value: 100, periodSeconds: 15 }
            - { type: Pods, value: 4, periodSeconds: 15 }
          selectPolicy: Max
        scaleDown:
          # A worker that goes hands its pictures back, which costs them time; backlogs come in waves.
          stabilizationWindowSeconds: 300
          policies:
            - { type: Percent, value: 25, periodSeconds: 60 }
            - { type: Pods, value: 1, periodSeconds: 60 }
          selectPolicy: Max
  triggers:
    - type: rabbitmq
      metadata:
        # Over HTTP the messages that workers hold count as well: with those that wait alone, busy workers would look idle.
        protocol: http
        mode: QueueLength
        # All three priorities, and not images.dead: nobody works on dead letters.
        useRegex: "true"
        queueName: ^images\.(high|normal|low)$
        operation: sum
        # Messages a worker. At 100 to 300 ms for a photo, the last of them waits for some seconds.
        value: "30"
      authenticationRef: { name: rabbitmq }
    # Every worker exports the whole system's number, so any may respond. It covers pictures by path, which have no message.
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: http://worker.image-processor.svc:3001/metrics
        format: prometheus
        valueLocation: image_processor_workers_wanted
        targetValue: "1"
