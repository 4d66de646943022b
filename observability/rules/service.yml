# What clients see.
groups:
  - name: service
    rules:
      - alert: UploadsFail
        # The first window is shorter than `for`, so that one failure can't fire the alert. The second part is for a quiet service.
        expr: |
          sum(rate(image_processor_http_requests_total{method="POST",route=~".*/(upload|images)",status="503"}[2m])) > 0
          or (sum(rate(image_processor_http_requests_total{method="POST",route=~".*/(upload|images)",status="503"}[10m])) > 1.9 / 600
            unless sum(rate(image_processor_http_requests_total{method="POST",route=~".*/(upload|images)",status=~"2.."}[10m])) > 0)
        for: 3m
        labels: { severity: critical }
        annotations:
          summary: Uploads fail with 503
          description: >-
            {{ $value | humanize }} a second. `/health/ready` of a gateway says which service is unavailable. If all are well, too many uploads
            run at once (see UploadsShed).
          runbook: docs/operations/runbook.md#probes
      - alert: UploadsShed
        expr: sum(rate(image_processor_uploads_shed_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Gateways refuse uploads because too many are running
          description: >-
            {{ $value | humanize }} a second. The queue behind MAX_CONCURRENT_UPLOADS is full, or too slow. If the object
            store is slow (see SlowUploads), correct that first; otherwise start more gateways.
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: RendersShed
        expr: sum(rate(image_processor_renders_shed_total[5m])) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Visitors ask for more new pictures than the service can make
          description: >-
            {{ $value | humanize }} a second get a 503, or leave while they wait. Add workers, or gateways if the workers aren't busy.
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: InternalErrors
        # A route's first error creates its time series. `rate` can't see that, so the second part does.
        expr: |
          sum by (route) (rate(image_processor_http_requests_total{status="500"}[5m])) > 0
          or sum by (route) (
            image_processor_http_requests_total{status="500"} unless image_processor_http_requests_total{status="500"} offset 5m) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.route }} responds with 500"
          description: >-
            This is a bug. The gateway's log has the traceback ("unhandled error"), with the request id that the client got.
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: SlowUploads
        expr: |
          histogram_quantile(0.95, sum by (le) (
            rate(image_processor_http_request_seconds_bucket{method="POST",route=~".*/(upload|images)"}[5m]))) > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: One upload in twenty takes longer than 5 seconds
          description: >-
            {{ $value | humanizeDuration }} at p95. Either the object store is slow (then `image_processor_process_seconds` of `fetch` and
            `put` grows, too), or clients have slow connections, or the gateways are overloaded (see EventLoopHeldUp).
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: EventLoopHeldUp
        expr: histogram_quantile(0.99, sum by (le, job, instance) (rate(image_processor_event_loop_lag_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} {{ $labels.instance }} is overloaded"
          description: >-
            Its event loop is {{ $value | humanizeDuration }} late at p99. It lacks CPU: give it more (`cpus`), or start another.
          runbook: docs/operations/runbook.md#messages-and-upkeep
      - alert: RedisAway
        expr: |
          sum(rate(image_processor_cache_reads_total{result="unavailable"}[5m])) > 0
          or sum(rate(image_processor_rate_unknown_total[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Gateways work without Redis
          description: >-
            Nothing fails, but the database serves all reads, nobody's request rate is limited, and waiting readers check every two
            seconds. `/health/ready` shows it as `cache`; Redis' log says why.
          runbook: docs/operations/runbook.md#probes
      - alert: KeycloakAway
        expr: |
          sum by (instance) (increase(image_processor_jwks_fetches_total{result="failed"}[15m])) > 2
          unless sum by (instance) (increase(image_processor_jwks_fetches_total{result="ok"}[15m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The gateway {{ $labels.instance }} can't fetch Keycloak's keys"
          description: >-
            Tokens signed with known keys still work. But users can't get new tokens, and after a day, a gateway that starts accepts none.
            `/health/ready` shows it as `identity_provider`. Check that Keycloak runs, and that KEYCLOAK_URL is right.
          runbook: docs/operations/runbook.md#probes
      - alert: OriginFails
        # By share, so that one bad path of a busy source isn't enough.
        expr: |
          (sum by (source) (increase(image_processor_source_fetches_total{result="failed"}[10m]))
            > sum by (source) (increase(image_processor_source_fetches_total[10m])) / 2 > 2)
          or (sum by (source) (increase(image_processor_source_revalidations_total{result="failed"}[10m]))
            > sum by (source) (increase(image_processor_source_revalidations_total[10m])) / 2 > 2)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The origin of the source {{ $labels.source }} keeps failing"
          description: >-
            Stored copies are still shown, but they aren't renewed, and new paths get 502. Run `image-processor doctor` where a gateway
            runs: it tries each origin, and says what is wrong.
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: FileDescriptorsRunOut
        expr: process_open_fds{job=~"gateway|worker"} / process_max_fds{job=~"gateway|worker"} > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} {{ $labels.instance }} has few file descriptors left"
          description: >-
            {{ $value | humanizePercentage }} are in use. At 100 % it accepts no more connections. Raise the container's `nofile`, or
            lower MAX_CONCURRENT_WAITS and MAX_CONCURRENT_UPLOADS.
          runbook: docs/operations/runbook.md#requests-gateway
