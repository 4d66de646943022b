# Of each alert a case in which it fires and one in which it stays silent. What an alert says is not repeated here: `ALERTS` has its labels.
rule_files: [../rules/service.yml]
evaluation_interval: 1m

tests:
  - name: "UploadsFail fires: every second one"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+30x10' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0+30x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="UploadsFail",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="UploadsFail",alertstate="firing",severity="critical"}', value: 1 }
  - name: "UploadsFail fires: one every four minutes, and none succeeds"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0x3 1x3 2x3 3x3 4x3' }
    promql_expr_test:
      - expr: ALERTS{alertname="UploadsFail",alertstate="firing"}
        eval_time: 19m
        exp_samples:
          - { labels: 'ALERTS{alertname="UploadsFail",alertstate="firing",severity="critical"}', value: 1 }
  - name: "UploadsFail is silent: one failed"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="503"}', values: '0x4 1x15' }
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="UploadsFail",alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []
  - name: "UploadsFail is silent: refused uploads are the clients' affair, and so are reads"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="202"}', values: '0+30x10' }
      - { series: 'image_processor_http_requests_total{method="POST",route="/api/v1/upload",status="413"}', values: '0+30x10' }
      - { series: 'image_processor_http_requests_total{method="GET",route="/api/v1/images/{id}",status="503"}', values: '0+30x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="UploadsFail",alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - name: "UploadsShed fires: a few a minute"
    interval: 1m
    input_series:
      - { series: 'image_processor_uploads_shed_total', values: '0+3x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="UploadsShed",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="UploadsShed",alertstate="firing",severity="warning"}', value: 1 }
  - name: "UploadsShed is silent: a burst that is over"
    interval: 1m
    input_series:
      - { series: 'image_processor_uploads_shed_total', values: '0 40x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="UploadsShed",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "RendersShed fires: one a second"
    interval: 1m
    input_series:
      - { series: 'image_processor_renders_shed_total', values: '0+60x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="RendersShed",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="RendersShed",alertstate="firing",severity="warning"}', value: 1 }
  - name: "RendersShed is silent: a burst that is over"
    interval: 1m
    input_series:
      - { series: 'image_processor_renders_shed_total', values: '0 40x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="RendersShed",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "InternalErrors fires: now and then on one route"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="GET",route="/api/v1/images",status="500"}', values: '0+1x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="InternalErrors",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="InternalErrors",alertstate="firing",severity="warning",route="/api/v1/images"}', value: 1 }
  - name: "InternalErrors fires: once, for the first time"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="GET",route="/api/v1/images",status="500"}', values: '_x5 1x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="InternalErrors",alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="InternalErrors",alertstate="firing",severity="warning",route="/api/v1/images"}', value: 1 }
      - expr: ALERTS{alertname="InternalErrors",alertstate="firing"}
        eval_time: 15m
        exp_samples: []
  - name: "InternalErrors is silent: what is away answers 503"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_requests_total{method="GET",route="/api/v1/images",status="503"}', values: '0+10x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="InternalErrors",alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - name: "SlowUploads fires: one of ten takes up to 10 seconds"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="5.0"}', values: '0+90x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="10.0"}', values: '0+100x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="+Inf"}', values: '0+100x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="SlowUploads",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="SlowUploads",alertstate="firing",severity="warning"}', value: 1 }
  - name: "SlowUploads is silent: one of a hundred does; reads are no uploads"
    interval: 1m
    input_series:
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="5.0"}', values: '0+99x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="10.0"}', values: '0+100x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="POST",route="/api/v1/upload",le="+Inf"}', values: '0+100x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images",le="5.0"}', values: '0x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images",le="10.0"}', values: '0+100x20' }
      - { series: 'image_processor_http_request_seconds_bucket{method="GET",route="/api/v1/images",le="+Inf"}', values: '0+100x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="SlowUploads",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "EventLoopHeldUp fires: one gateway of two is, all the time"
    interval: 1m
    input_series:
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.1"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.25"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.5"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="+Inf"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="b",le="0.1"}', values: '0+60x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="b",le="0.25"}', values: '0+60x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="b",le="0.5"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="b",le="+Inf"}', values: '0+120x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="EventLoopHeldUp",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="EventLoopHeldUp",alertstate="firing",severity="warning",job="gateway",instance="b"}', value: 1 }
  - name: "EventLoopHeldUp is silent: a little late is usual on a busy machine"
    interval: 1m
    input_series:
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.1"}', values: '0+100x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.25"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="0.5"}', values: '0+120x20' }
      - { series: 'image_processor_event_loop_lag_seconds_bucket{job="gateway",instance="a",le="+Inf"}', values: '0+120x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="EventLoopHeldUp",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "RedisAway fires: rates cannot be looked up"
    interval: 1m
    input_series:
      - { series: 'image_processor_rate_unknown_total', values: '0+5x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="RedisAway",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="RedisAway",alertstate="firing",severity="warning"}', value: 1 }
  - name: "RedisAway is silent: reads miss what nobody has put there"
    interval: 1m
    input_series:
      - { series: 'image_processor_cache_reads_total{result="miss"}', values: '0+50x15' }
      - { series: 'image_processor_cache_reads_total{result="unavailable"}', values: '3x15' }
      - { series: 'image_processor_rate_unknown_total', values: '3x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="RedisAway",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "KeycloakAway fires: no fetch of one gateway succeeds"
    interval: 1m
    input_series:
      - { series: 'image_processor_jwks_fetches_total{result="failed",instance="a"}', values: '0+1x20' }
      - { series: 'image_processor_jwks_fetches_total{result="ok",instance="a"}', values: '1x20' }
      - { series: 'image_processor_jwks_fetches_total{result="ok",instance="b"}', values: '0+1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="KeycloakAway",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="KeycloakAway",alertstate="firing",severity="warning",instance="a"}', value: 1 }
  - name: "KeycloakAway is silent: one failed in between"
    interval: 1m
    input_series:
      - { series: 'image_processor_jwks_fetches_total{result="failed"}', values: '0+1x20' }
      - { series: 'image_processor_jwks_fetches_total{result="ok"}', values: '0+1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="KeycloakAway",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "OriginFails fires: most fetches of one source fail, and the revalidations of another"
    interval: 1m
    input_series:
      - { series: 'image_processor_source_fetches_total{source="a",result="failed"}', values: '0+2x25' }
      - { series: 'image_processor_source_fetches_total{source="a",result="stored"}', values: '0+1x25' }
      - { series: 'image_processor_source_revalidations_total{source="b",result="failed"}', values: '0+1x25' }
    promql_expr_test:
      - expr: ALERTS{alertname="OriginFails",alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - { labels: 'ALERTS{alertname="OriginFails",alertstate="firing",severity="warning",source="a"}', value: 1 }
          - { labels: 'ALERTS{alertname="OriginFails",alertstate="firing",severity="warning",source="b"}', value: 1 }
  - name: "OriginFails is silent: a few of many fail, and one of one"
    interval: 1m
    input_series:
      - { series: 'image_processor_source_fetches_total{source="a",result="failed"}', values: '0+1x25' }
      - { series: 'image_processor_source_fetches_total{source="a",result="missing"}', values: '0+9x25' }
      - { series: 'image_processor_source_revalidations_total{source="b",result="failed"}', values: '0+0.1x25' }
    promql_expr_test:
      - expr: ALERTS{alertname="OriginFails",alertstate="firing"}
        eval_time: 25m
        exp_samples: []

  - name: "FileDescriptorsRunOut fires: nine of ten are in use"
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="gateway",instance="a"}', values: '900x10' }
      - { series: 'process_max_fds{job="gateway",instance="a"}', values: '1000x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="FileDescriptorsRunOut",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="FileDescriptorsRunOut",alertstate="firing",severity="warning",job="gateway",instance="a"}', value: 1 }
  - name: "FileDescriptorsRunOut is silent: seven of ten are"
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="gateway",instance="a"}', values: '700x10' }
      - { series: 'process_max_fds{job="gateway",instance="a"}', values: '1000x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="FileDescriptorsRunOut",alertstate="firing"}
        eval_time: 10m
        exp_samples: []
