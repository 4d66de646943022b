# The service level objectives of docs/operations/observability.md. Each has a label `slo` and three rules: events a second, bad events a second, and
# the share of events that may be bad (the error budget). The other rules calculate everything else from these.
groups:
  - name: slo-events
    rules:
      # Uploads. The client's mistakes (4xx) don't count.
      - record: slo:events:rate5m
        expr: sum(rate(image_processor_http_requests_total{method="POST",route=~".*/(upload|images)"}[5m]))
        labels: { slo: uploads }
      - record: slo:bad_events:rate5m
        expr: sum(rate(image_processor_http_requests_total{method="POST",route=~".*/(upload|images)",status=~"5.."}[5m])) or vector(0)
        labels: { slo: uploads }
      - record: slo:error_budget:ratio
        expr: vector(0.001)
        labels: { slo: uploads }

      # Reads of a status, an image or a rendition that take longer than 0.1 s, without the wait that `Prefer: wait` asks for.
      - record: slo:events:rate5m
        expr: sum(rate(image_processor_http_request_seconds_count{method="GET",route=~".*/status.*|.*/images/[^/]+(/renditions/[^/]+)?"}[5m]))
        labels: { slo: status-reads }
      - record: slo:bad_events:rate5m
        expr: |
          sum(rate(image_processor_http_request_seconds_count{method="GET",route=~".*/status.*|.*/images/[^/]+(/renditions/[^/]+)?"}[5m]))
          - sum(rate(image_processor_http_request_seconds_bucket{method="GET",route=~".*/status.*|.*/images/[^/]+(/renditions/[^/]+)?",le="0.1"}[5m]))
        labels: { slo: status-reads }
      - record: slo:error_budget:ratio
        expr: vector(0.01)
        labels: { slo: status-reads }

      # Turnaround: images that take more than a minute from upload to final state.
      - record: slo:events:rate5m
        expr: sum(rate(image_processor_turnaround_seconds_count[5m]))
        labels: { slo: turnaround }
      - record: slo:bad_events:rate5m
        expr: |
          sum(rate(image_processor_turnaround_seconds_count[5m]))
          - sum(rate(image_processor_turnaround_seconds_bucket{le="60.0"}[5m]))
        labels: { slo: turnaround }
      - record: slo:error_budget:ratio
        expr: vector(0.01)
        labels: { slo: turnaround }

      # Processing: images that failed although the file was good.
      - record: slo:events:rate5m
        expr: sum(rate(image_processor_attempts_count[5m]))
        labels: { slo: processing }
      - record: slo:bad_events:rate5m
        expr: sum(rate(image_processor_processed_total{outcome=~"attempts-exhausted|source-missing"}[5m]))
        labels: { slo: processing }
      - record: slo:error_budget:ratio
        expr: vector(0.001)
        labels: { slo: processing }

      # How fast the budget is used up. At 1 it lasts for exactly 30 days.
      - record: slo:burn_rate:5m
        expr: slo:bad_events:rate5m / slo:events:rate5m / slo:error_budget:ratio
      - record: slo:burn_rate:1h
        expr: sum_over_time(slo:bad_events:rate5m[1h]) / sum_over_time(slo:events:rate5m[1h]) / slo:error_budget:ratio
      - record: slo:burn_rate:2h
        expr: sum_over_time(slo:bad_events:rate5m[2h]) / sum_over_time(slo:events:rate5m[2h]) / slo:error_budget:ratio
      - record: slo:burn_rate:1d
        expr: sum_over_time(slo:bad_events:rate5m[1d]) / sum_over_time(slo:events:rate5m[1d]) / slo:error_budget:ratio

      # Durability has no budget. It is 1 while an image isn't final an hour after its upload, or a final image has lost an object.
      - record: slo:durability:violated
        expr: |
          clamp_max(
            (max(image_processor_oldest_seconds >= 0) > bool 3600)
            + ((max(image_processor_rows_without_object >= 0) > bool 0) or vector(0)),
            1)

  # Evaluated less often, because adding up a month takes long and its result changes slowly.
  - name: slo-month
    interval: 5m
    rules:
      - record: slo:good_events:ratio30d
        expr: 1 - sum_over_time(slo:bad_events:rate5m[30d]) / sum_over_time(slo:events:rate5m[30d])
      - record: slo:error_budget_left:ratio30d
        expr: 1 - (1 - slo:good_events:ratio30d) / slo:error_budget:ratio

  - name: slo-alerts
    rules:
      # 2 % of a month's budget in an hour. The short window ends the alert soon after the problem. Fewer than 5 bad events don't fire it.
      - alert: ErrorBudgetBurnsFast
        expr: |
          slo:burn_rate:1h > 14.4 and slo:burn_rate:5m > 14.4
          and avg_over_time(slo:bad_events:rate5m[1h]) * 3600 >= 5
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.slo }}: at this rate, the month's error budget lasts two days"
          description: >-
            In the last hour, "{{ $labels.slo }}" used up its error budget {{ $value | printf "%.0f" }} times as fast as it may. Other
            alerts may say why. If none fires, look at the dashboard "Image processor / Service" for the status and route.
          runbook: docs/operations/observability.md#service-level-objectives
      # 10 % of the budget in a day.
      - alert: ErrorBudgetBurnsSlowly
        expr: |
          slo:burn_rate:1d > 3 and slo:burn_rate:2h > 3
          and avg_over_time(slo:bad_events:rate5m[1d]) * 86400 >= 5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.slo }}: at this rate, the month's error budget lasts ten days"
          description: >-
            In the last day, "{{ $labels.slo }}" used up its error budget {{ $value | printf "%.1f" }} times as fast as it may. This can
            wait for working hours: look on the dashboards for something that is slow or fails a little, all the time.
          runbook: docs/operations/observability.md#service-level-objectives
      - alert: DurabilityViolated
        expr: slo:durability:violated > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: An accepted image isn't final after an hour, or an object is missing
          description: >-
            `max by (status) (image_processor_oldest_seconds)` says whether an image waits (start more workers) or fails again and again
            (`image_processor_retries_total` says why). If `image_processor_rows_without_object` is above 0, the object store lost
            something: `image-processor sweep --dry-run` names the images.
          runbook: docs/operations/runbook.md#the-whole-system
