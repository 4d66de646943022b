# Of each alert a case in which it fires and one in which it stays silent. What an alert says is not repeated here: `ALERTS` has its labels.
rule_files: [../rules/slo.yml]
evaluation_interval: 3m
# Else promtool takes the groups in any order, and what one records may be too old for the next.
group_eval_order: [slo-events, slo-month, slo-alerts]

tests:
  - name: "ErrorBudgetBurnsFast fires: 2 % of the uploads fail for an hour"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0+2x90' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+98x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - { labels: 'ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing",severity="critical",slo="uploads"}', value: 1 }
  - name: "ErrorBudgetBurnsFast fires: every fifth status read takes up to half a second"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images/{id}/status",le="0.1"}', values: '0+80x90' }
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images/{id}/status",le="0.5"}', values: '0+100x90' }
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images/{id}/status",le="+Inf"}', values: '0+100x90' }
      - { series: 'image_processor_http_request_seconds_count{method="GET",route="/api/v1/images/{id}/status"}', values: '0+100x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - { labels: 'ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing",severity="critical",slo="status-reads"}', value: 1 }
  - name: "Reads of an image or a rendition count as status reads, and downloads and lists don't"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_request_seconds_count{method="GET",route="/api/v1/images/{id}"}', values: '0+60x9' }
      - { series: 'image_processor_http_request_seconds_count{method="GET",route="/api/v1/images/{id}/renditions/{name}"}', values: '0+120x9' }
      - { series: 'image_processor_http_request_seconds_count{method="GET",route="/api/v1/images/{id}/content"}', values: '0+600x9' }
      - { series: 'image_processor_http_request_seconds_count{method="GET",route="/api/v1/images"}', values: '0+6000x9' }
    promql_expr_test:
      - expr: round(slo:events:rate5m{slo="status-reads"})
        eval_time: 9m
        exp_samples:
          - { labels: '{slo="status-reads"}', value: 3 }
  - name: "ErrorBudgetBurnsFast fires: every fifth image takes two minutes"
    interval: 1m
    input_series:
      - { series: 'image_processor_turnaround_seconds_bucket{status="completed",le="60.0"}', values: '0+80x90' }
      - { series: 'image_processor_turnaround_seconds_bucket{status="completed",le="120.0"}', values: '0+100x90' }
      - { series: 'image_processor_turnaround_seconds_count{status="completed"}', values: '0+100x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - { labels: 'ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing",severity="critical",slo="turnaround"}', value: 1 }
  - name: "ErrorBudgetBurnsFast fires: 2 % of the images fail through no fault of theirs"
    interval: 1m
    input_series:
      - { series: 'image_processor_attempts_count{status="completed"}', values: '0+98x90' }
      - { series: 'image_processor_attempts_count{status="failed"}', values: '0+2x90' }
      - { series: 'image_processor_processed_total{outcome="attempts-exhausted"}', values: '0+2x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - { labels: 'ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing",severity="critical",slo="processing"}', value: 1 }
  - name: "ErrorBudgetBurnsFast is silent: 1 % of the uploads fail"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0+1x90' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+99x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples: []
  - name: "ErrorBudgetBurnsFast is silent: three uploads failed, which were all that there were"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0x60 1 2 3x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 80m
        exp_samples: []
  - name: "ErrorBudgetBurnsFast is silent: it is over, and the hour before is still bad"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0+2x60 120x30' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+98x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 56m
        exp_samples:
          - { labels: 'ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing",severity="critical",slo="uploads"}', value: 1 }
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 75m
        exp_samples: []
  - name: "ErrorBudgetBurnsFast is silent: clients are refused, pictures are bad, and reads that wait do so"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="401"}', values: '0+50x90' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+50x90' }
      - { series: 'image_processor_attempts_count{status="failed"}', values: '0+50x90' }
      - { series: 'image_processor_processed_total{outcome="corrupt-image"}', values: '0+50x90' }
      - { series: 'image_processor_wait_seconds_bucket{le="0.1"}', values: '0x90' }
      - { series: 'image_processor_wait_seconds_bucket{le="+Inf"}', values: '0+50x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="ErrorBudgetBurnsFast",alertstate="firing"}
        eval_time: 90m
        exp_samples: []

  - name: "DurabilityViolated fires: an image has not ended after an hour"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="queued",instance="a"}', values: '3000+60x20' }
      - { series: 'image_processor_oldest_seconds{status="processing",instance="a"}', values: '0x20' }
      - { series: 'image_processor_oldest_seconds{status="queued",instance="gateway"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
      - { series: 'image_processor_rows_without_object', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="DurabilityViolated",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="DurabilityViolated",alertstate="firing",severity="critical"}', value: 1 }
  - name: "DurabilityViolated fires: an object is gone"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="queued"}', values: '0x20' }
      - { series: 'image_processor_rows_without_object', values: '1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="DurabilityViolated",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="DurabilityViolated",alertstate="firing",severity="critical"}', value: 1 }
  - name: "DurabilityViolated is silent: all end, and what nobody measured is no violation"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="queued",instance="a"}', values: '3000x20' }
      - { series: 'image_processor_oldest_seconds{status="queued",instance="gateway"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
      - { series: 'image_processor_rows_without_object', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="DurabilityViolated",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "A month's budget: half of it is left after one upload of two thousand has failed"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0+1x120' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+1999x120' }
    promql_expr_test:
      - expr: round(slo:good_events:ratio30d, 0.0001)
        eval_time: 110m
        exp_samples:
          - { labels: '{slo="uploads"}', value: 0.9995 }
      - expr: round(slo:error_budget_left:ratio30d, 0.01)
        eval_time: 110m
        exp_samples:
          - { labels: '{slo="uploads"}', value: 0.5 }
