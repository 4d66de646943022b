# Of each alert a case in which it fires and one in which it stays silent. What an alert says is not repeated here: `ALERTS` has its labels.
rule_files: [../rules/pipeline.yml]
evaluation_interval: 1m

tests:
  - name: "NobodyDispatches fires: for more than a minute"
    interval: 1m
    input_series:
      - { series: 'image_processor_dispatch_lag_seconds', values: '0+60x5' }
    promql_expr_test:
      - expr: ALERTS{alertname="NobodyDispatches",alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - { labels: 'ALERTS{alertname="NobodyDispatches",alertstate="firing",severity="critical"}', value: 1 }
  - name: "NobodyDispatches is silent: it is late, and catches up"
    interval: 1m
    input_series:
      - { series: 'image_processor_dispatch_lag_seconds', values: '0 50 55 20 0 0' }
    promql_expr_test:
      - expr: ALERTS{alertname="NobodyDispatches",alertstate="firing"}
        eval_time: 5m
        exp_samples: []

  - name: "NobodyMeasures fires: the only worker cannot reach the database"
    interval: 1m
    input_series:
      - { series: 'image_processor_backlog{status="queued"}', values: '5 5 NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="NobodyMeasures",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="NobodyMeasures",alertstate="firing",severity="critical"}', value: 1 }
  - name: "NobodyMeasures is silent: one of two workers can; a gateway never measures"
    interval: 1m
    input_series:
      - { series: 'image_processor_backlog{status="queued",instance="a"}', values: '0x10' }
      - { series: 'image_processor_backlog{status="queued",instance="b"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
      - { series: 'image_processor_backlog{status="queued",instance="gateway"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="NobodyMeasures",alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - name: "ImagesWaitLong fires: it grows past ten minutes"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="queued"}', values: '0+60x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImagesWaitLong",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="ImagesWaitLong",alertstate="firing",severity="warning"}', value: 1 }
  - name: "ImagesWaitLong is silent: it never is that old; what is being processed waits no more"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="queued"}', values: '0+30x15' }
      - { series: 'image_processor_oldest_seconds{status="processing"}', values: '2000x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImagesWaitLong",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "ImageFailsAgainAndAgain fires: for more than an hour"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="processing"}', values: '0+60x70' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImageFailsAgainAndAgain",alertstate="firing"}
        eval_time: 70m
        exp_samples:
          - { labels: 'ALERTS{alertname="ImageFailsAgainAndAgain",alertstate="firing",severity="warning"}', value: 1 }
  - name: "ImageFailsAgainAndAgain is silent: the oldest is always another one"
    interval: 1m
    input_series:
      - { series: 'image_processor_oldest_seconds{status="processing"}', values: '300x70' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImageFailsAgainAndAgain",alertstate="firing"}
        eval_time: 70m
        exp_samples: []

  - name: "ImagesFailForGood fires: one did"
    interval: 1m
    input_series:
      - { series: 'image_processor_dead_letters_total{code="attempts-exhausted"}', values: '0x10 1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImagesFailForGood",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="ImagesFailForGood",alertstate="firing",severity="warning"}', value: 1 }
  - name: "ImagesFailForGood is silent: what is no picture fails by right"
    interval: 1m
    input_series:
      - { series: 'image_processor_dead_letters_total{code="attempts-exhausted"}', values: '1x30' }
      - { series: 'image_processor_dead_letters_total{code="corrupt-image"}', values: '0+5x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="ImagesFailForGood",alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: "DeadLettersPileUp fires: there are more than a thousand"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{queue="dead",instance="a"}', values: '1200x30' }
      - { series: 'image_processor_queue_depth{queue="dead",instance="b"}', values: '1200x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="DeadLettersPileUp",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="DeadLettersPileUp",alertstate="firing",severity="info"}', value: 1 }
  - name: "DeadLettersPileUp is silent: 600 are not twice as many because two workers count them"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{queue="dead",instance="a"}', values: '600x30' }
      - { series: 'image_processor_queue_depth{queue="dead",instance="b"}', values: '600x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="DeadLettersPileUp",alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: "WorkersDoNothing fires: nobody is done with anything, whatever one has in hand"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{queue="normal",instance="a"}', values: '4x15' }
      - { series: 'image_processor_queue_depth{queue="normal",instance="b"}', values: '4x15' }
      - { series: 'image_processor_in_progress{instance="a"}', values: '0x15' }
      - { series: 'image_processor_in_progress{instance="b"}', values: '1x15' }
      - { series: 'image_processor_deliveries_total{outcome="ack",instance="a"}', values: '9x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkersDoNothing",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="WorkersDoNothing",alertstate="firing",severity="critical"}', value: 1 }
  - name: "WorkersDoNothing is silent: they work on a backlog"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{queue="normal",instance="a"}', values: '4000x15' }
      - { series: 'image_processor_queue_depth{queue="normal",instance="b"}', values: '4000x15' }
      - { series: 'image_processor_in_progress{instance="a"}', values: '2x15' }
      - { series: 'image_processor_in_progress{instance="b"}', values: '0x15' }
      - { series: 'image_processor_deliveries_total{outcome="ack",instance="a"}', values: '0+60x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkersDoNothing",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "WorkerLacksBroker fires: one of two can't measure the queues"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{job="worker",queue="normal",instance="a"}', values: '0 NaN NaN NaN NaN' }
      - { series: 'image_processor_queue_depth{job="worker",queue="normal",instance="b"}', values: '0x4' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkerLacksBroker",alertstate="firing"}
        eval_time: 4m
        exp_samples:
          - { labels: 'ALERTS{alertname="WorkerLacksBroker",alertstate="firing",severity="warning",instance="a"}', value: 1 }
  - name: "WorkerLacksBroker is silent: a short outage, and a gateway, which never measures"
    interval: 1m
    input_series:
      - { series: 'image_processor_queue_depth{job="worker",queue="normal",instance="a"}', values: '0 0 0 NaN NaN' }
      - { series: 'image_processor_queue_depth{job="gateway",queue="normal",instance="b"}', values: 'NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkerLacksBroker",alertstate="firing"}
        eval_time: 4m
        exp_samples: []

  - name: "RabbitMQTakesNothing fires: by its memory alarm"
    interval: 1m
    input_series:
      - { series: 'image_processor_publishes_total{result="confirmed"}', values: '20x10' }
      - { series: 'image_processor_publishes_total{result="blocked"}', values: '0+10x10' }
      - { series: 'image_processor_publishes_total{result="refused"}', values: '0x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing",severity="warning",result="blocked"}', value: 1 }
  - name: "RabbitMQTakesNothing fires: one every four minutes, and none is confirmed"
    interval: 1m
    input_series:
      - { series: 'image_processor_publishes_total{result="blocked"}', values: '0x3 1x3 2x3 3x3 4x3' }
    promql_expr_test:
      - expr: ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing"}
        eval_time: 19m
        exp_samples:
          - { labels: 'ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing",severity="warning",result="blocked"}', value: 1 }
  - name: "RabbitMQTakesNothing is silent: it confirms"
    interval: 1m
    input_series:
      - { series: 'image_processor_publishes_total{result="confirmed"}', values: '0+60x10' }
      - { series: 'image_processor_publishes_total{result="blocked"}', values: '7x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing"}
        eval_time: 10m
        exp_samples: []
  - name: "RabbitMQTakesNothing is silent: one message failed"
    interval: 1m
    input_series:
      - { series: 'image_processor_publishes_total{result="timed-out"}', values: '0x4 1x15' }
    promql_expr_test:
      - expr: count_over_time(ALERTS{alertname="RabbitMQTakesNothing",alertstate="firing"}[20m])
        eval_time: 20m
        exp_samples: []

  - name: "LeasesLost fires: one was"
    interval: 1m
    input_series:
      - { series: 'image_processor_leases_lost_total', values: '0x10 1x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="LeasesLost",alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - { labels: 'ALERTS{alertname="LeasesLost",alertstate="firing",severity="warning"}', value: 1 }
  - name: "LeasesLost is silent: that was hours ago"
    interval: 1m
    input_series:
      - { series: 'image_processor_leases_lost_total', values: '3x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="LeasesLost",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "MessagesRequeued fires: again and again"
    interval: 1m
    input_series:
      - { series: 'image_processor_deliveries_total{outcome="requeue"}', values: '0+1x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="MessagesRequeued",alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - { labels: 'ALERTS{alertname="MessagesRequeued",alertstate="firing",severity="warning"}', value: 1 }
  - name: "MessagesRequeued is silent: when a worker was stopped, and acknowledged ones"
    interval: 1m
    input_series:
      - { series: 'image_processor_deliveries_total{outcome="requeue"}', values: '0x3 2x12' }
      - { series: 'image_processor_deliveries_total{outcome="ack"}', values: '0+60x15' }
    promql_expr_test:
      - expr: ALERTS{alertname="MessagesRequeued",alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: "MessagesRejected fires: one was"
    interval: 1m
    input_series:
      - { series: 'image_processor_deliveries_total{outcome="reject"}', values: '0x10 1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="MessagesRejected",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="MessagesRejected",alertstate="firing",severity="warning"}', value: 1 }
  - name: "MessagesRejected is silent: others are requeued"
    interval: 1m
    input_series:
      - { series: 'image_processor_deliveries_total{outcome="reject"}', values: '0x30' }
      - { series: 'image_processor_deliveries_total{outcome="requeue"}', values: '0+1x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="MessagesRejected",alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: "RetriesRise fires: one attempt of five, for the object store"
    interval: 1m
    input_series:
      - { series: 'image_processor_retries_total{reason="object store"}', values: '0+20x40' }
      - { series: 'image_processor_retries_total{reason="database"}', values: '0x40' }
      - { series: 'image_processor_processed_total{outcome="retried"}', values: '0+20x40' }
      - { series: 'image_processor_processed_total{outcome="completed"}', values: '0+80x40' }
    promql_expr_test:
      - expr: ALERTS{alertname="RetriesRise",alertstate="firing"}
        eval_time: 40m
        exp_samples:
          - { labels: 'ALERTS{alertname="RetriesRise",alertstate="firing",severity="warning",reason="object store"}', value: 1 }
  - name: "RetriesRise is silent: one of a hundred"
    interval: 1m
    input_series:
      - { series: 'image_processor_retries_total{reason="object store"}', values: '0+1x40' }
      - { series: 'image_processor_processed_total{outcome="retried"}', values: '0+1x40' }
      - { series: 'image_processor_processed_total{outcome="completed"}', values: '0+99x40' }
    promql_expr_test:
      - expr: ALERTS{alertname="RetriesRise",alertstate="firing"}
        eval_time: 40m
        exp_samples: []

  - name: "ProgramErrors fires: with the first one"
    interval: 1m
    input_series:
      - { series: 'image_processor_retries_total{reason="program-error"}', values: '0x5 1x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="ProgramErrors",alertstate="firing"}
        eval_time: 8m
        exp_samples:
          - { labels: 'ALERTS{alertname="ProgramErrors",alertstate="firing",severity="critical"}', value: 1 }
  - name: "ProgramErrors is silent: a service was away"
    interval: 1m
    input_series:
      - { series: 'image_processor_retries_total{reason="program-error"}', values: '0x20' }
      - { series: 'image_processor_retries_total{reason="object store"}', values: '0+5x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="ProgramErrors",alertstate="firing"}
        eval_time: 20m
        exp_samples: []

  - name: "RenderProcessesCrash fires: six within half an hour"
    interval: 1m
    input_series:
      - { series: 'image_processor_children_lost_total{reason="crashed"}', values: '0x5 1 2 3 4 5 6x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="RenderProcessesCrash",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="RenderProcessesCrash",alertstate="firing",severity="warning"}', value: 1 }
  - name: "RenderProcessesCrash is silent: one did; too slow is another thing"
    interval: 1m
    input_series:
      - { series: 'image_processor_children_lost_total{reason="crashed"}', values: '0x10 1x20' }
      - { series: 'image_processor_children_lost_total{reason="time-limit"}', values: '0+1x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="RenderProcessesCrash",alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: "RenderPoolsBreak fires: five did"
    interval: 1m
    input_series:
      - { series: 'image_processor_pool_restarts_total', values: '0x5 1 2 3 4 5x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="RenderPoolsBreak",alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - { labels: 'ALERTS{alertname="RenderPoolsBreak",alertstate="firing",severity="warning"}', value: 1 }
  - name: "RenderPoolsBreak is silent: one did"
    interval: 1m
    input_series:
      - { series: 'image_processor_pool_restarts_total', values: '0x10 1x20' }
    promql_expr_test:
      - expr: ALERTS{alertname="RenderPoolsBreak",alertstate="firing"}
        eval_time: 30m
        exp_samples: []

  - name: "SweeperDoubts fires: at its last run"
    interval: 1m
    input_series:
      - { series: 'image_processor_sweeps_total{result="doubtful"}', values: '0x30 1x30' }
      - { series: 'image_processor_sweeps_total{result="done"}', values: '3x60' }
    promql_expr_test:
      - expr: ALERTS{alertname="SweeperDoubts",alertstate="firing"}
        eval_time: 60m
        exp_samples:
          - { labels: 'ALERTS{alertname="SweeperDoubts",alertstate="firing",severity="warning"}', value: 1 }
  - name: "SweeperDoubts is silent: it is done, or the store is away"
    interval: 1m
    input_series:
      - { series: 'image_processor_sweeps_total{result="doubtful"}', values: '0x60' }
      - { series: 'image_processor_sweeps_total{result="done"}', values: '0x30 1x30' }
      - { series: 'image_processor_sweeps_total{result="unavailable"}', values: '0x30 1x30' }
    promql_expr_test:
      - expr: ALERTS{alertname="SweeperDoubts",alertstate="firing"}
        eval_time: 60m
        exp_samples: []

  - name: "DeletionsWaitForClaim fires: the database is a clone"
    interval: 1m
    input_series:
      - { series: 'image_processor_store_unclaimed{instance="a"}', values: '1x10' }
      - { series: 'image_processor_store_unclaimed{instance="b"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="DeletionsWaitForClaim",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="DeletionsWaitForClaim",alertstate="firing",severity="warning"}', value: 1 }
  - name: "DeletionsWaitForClaim is silent: the store was claimed"
    interval: 1m
    input_series:
      - { series: 'image_processor_store_unclaimed', values: '1x7 0x3' }
    promql_expr_test:
      - expr: ALERTS{alertname="DeletionsWaitForClaim",alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - name: "ObjectsLost fires: two are gone"
    interval: 1m
    input_series:
      - { series: 'image_processor_rows_without_object{instance="a"}', values: '2x10' }
      - { series: 'image_processor_rows_without_object{instance="b"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="ObjectsLost",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="ObjectsLost",alertstate="firing",severity="critical"}', value: 1 }
  - name: "ObjectsLost is silent: none is"
    interval: 1m
    input_series:
      - { series: 'image_processor_rows_without_object{instance="a"}', values: '0x10' }
      - { series: 'image_processor_rows_without_object{instance="b"}', values: 'NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN NaN' }
    promql_expr_test:
      - expr: ALERTS{alertname="ObjectsLost",alertstate="firing"}
        eval_time: 10m
        exp_samples: []

  - name: "NoWebhookDelivered fires: every attempt fails"
    interval: 1m
    input_series:
      - { series: 'image_processor_webhook_deliveries_total{outcome="delivered"}', values: '7x90' }
      - { series: 'image_processor_webhook_deliveries_total{outcome="retried"}', values: '0+1x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="NoWebhookDelivered",alertstate="firing"}
        eval_time: 90m
        exp_samples:
          - { labels: 'ALERTS{alertname="NoWebhookDelivered",alertstate="firing",severity="warning"}', value: 1 }
  - name: "NoWebhookDelivered is silent: one receiver is away, and another gets its events"
    interval: 1m
    input_series:
      - { series: 'image_processor_webhook_deliveries_total{outcome="delivered",instance="a"}', values: '0x90' }
      - { series: 'image_processor_webhook_deliveries_total{outcome="delivered",instance="b"}', values: '0+1x90' }
      - { series: 'image_processor_webhook_deliveries_total{outcome="retried",instance="a"}', values: '0+5x90' }
    promql_expr_test:
      - expr: ALERTS{alertname="NoWebhookDelivered",alertstate="firing"}
        eval_time: 90m
        exp_samples: []

  - name: "ResultsLost fires: a request finds one"
    interval: 1m
    input_series:
      - { series: 'image_processor_lost_results_total', values: '0x5 1x5' }
    promql_expr_test:
      - expr: ALERTS{alertname="ResultsLost",alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - { labels: 'ALERTS{alertname="ResultsLost",alertstate="firing",severity="warning"}', value: 1 }
  - name: "ResultsLost is silent: the last loss is over an hour ago"
    interval: 1m
    input_series:
      - { series: 'image_processor_lost_results_total', values: '0x5 1x85' }
    promql_expr_test:
      - expr: ALERTS{alertname="ResultsLost",alertstate="firing"}
        eval_time: 90m
        exp_samples: []

  - name: "WorkerStaysUnfit fires: one of two is unfit"
    interval: 1m
    input_series:
      - { series: 'image_processor_worker_unfit{instance="a"}', values: '1x10' }
      - { series: 'image_processor_worker_unfit{instance="b"}', values: '0x10' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkerStaysUnfit",alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - { labels: 'ALERTS{alertname="WorkerStaysUnfit",alertstate="firing",severity="warning",instance="a"}', value: 1 }
  - name: "WorkerStaysUnfit is silent: two short outages"
    interval: 1m
    input_series:
      - { series: 'image_processor_worker_unfit{instance="a"}', values: '1x3 0x2 1x3' }
    promql_expr_test:
      - expr: ALERTS{alertname="WorkerStaysUnfit",alertstate="firing"}
        eval_time: 10m
        exp_samples: []
