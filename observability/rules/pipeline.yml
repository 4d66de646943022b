# From the queue to the result. Every worker has the same gauges of the whole system: use `max`, never `sum`.
groups:
  - name: pipeline
    rules:
      - alert: NobodyDispatches
        expr: max(image_processor_dispatch_lag_seconds) > 60
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: No worker publishes due images
          description: >-
            The most overdue image has been due for {{ $value | humanizeDuration }}. Run `image-processor doctor` where a worker runs: it
            says whether the worker reaches the database and the broker.
          runbook: docs/operations/runbook.md#the-whole-system
      - alert: NobodyMeasures
        expr: absent(image_processor_backlog{status="queued"} >= 0)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: Nobody knows how many images wait
          description: >-
            No worker runs, or none reaches the database. Run `image-processor doctor` where a worker runs to find out which.
          runbook: docs/operations/runbook.md#the-whole-system
      - alert: ImagesWaitLong
        expr: max(image_processor_oldest_seconds{status="queued"}) > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The oldest queued image was uploaded {{ $value | humanizeDuration }} ago"
          description: >-
            Start more workers (`WORKERS` in Compose), unless another alert says why the workers do nothing. Images of low priority may wait
            behind those of high priority: `image_processor_queue_depth` says which queue is long.
          runbook: docs/operations/runbook.md#the-whole-system
      - alert: ImageFailsAgainAndAgain
        expr: max(image_processor_oldest_seconds{status="processing"}) > 3600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An image is still being processed {{ $value | humanizeDuration }} after its upload"
          description: >-
            `image_processor_retries_total` says why its attempts fail. The workers' logs name the image ("image will be retried").
          runbook: docs/operations/runbook.md#processing-worker
      - alert: ImagesFailForGood
        expr: sum(increase(image_processor_dead_letters_total{code="attempts-exhausted"}[1h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Images have failed after all their attempts
          description: >-
            `image-processor failed list --newer-than 1h` shows which images, and why. Correct the cause, then run `image-processor failed
            retry`.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: DeadLettersPileUp
        expr: max(image_processor_queue_depth{queue="dead"}) > 1000
        for: 15m
        labels: { severity: info }
        annotations:
          summary: "The queue images.dead holds {{ $value | humanize }} messages"
          description: >-
            Each message is about a failed image, most often a damaged file. `image-processor failed list` shows these images. Nothing
            needs the messages: purge the queue in RabbitMQ's console, or with `rabbitmqctl purge_queue images.dead`. On Kafka and
            Redis, these are messages that no worker could read: see docs/operations/brokers.md.
          runbook: docs/operations/runbook.md#the-whole-system
      - alert: WorkersDoNothing
        expr: |
          sum(max by (queue) (image_processor_queue_depth{queue=~"high|normal|low"})) > 0
          and sum(rate(image_processor_deliveries_total[5m])) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Messages wait, and no worker processes them
          description: >-
            {{ $value | humanize }} messages wait. Check `consumer` in a worker's `/health/ready`, and the worker's log. You can restart
            the workers without losing anything.
          runbook: docs/operations/runbook.md#probes
      - alert: WorkerLacksBroker
        # The depth is NaN while the worker can't measure it.
        expr: |
          count by (instance) (image_processor_queue_depth{job="worker"} unless image_processor_queue_depth >= 0)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The worker {{ $labels.instance }} can't use the broker"
          description: >-
            While it receives no messages, it claims jobs from the database. Dead letters and quarantined jobs may wait. Run
            `image-processor doctor` where this worker runs.
          runbook: docs/operations/runbook.md#probes
      - alert: WorkerStaysUnfit
        expr: max by (instance) (image_processor_worker_unfit) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The worker {{ $labels.instance }} can't use the object store or its temporary folder"
          description: >-
            It leaves its work to fit workers, so pictures fail if only this one has their font, extra or plugin.
            `image-processor status` and the worker's log say why it is unfit.
          runbook: docs/operations/runbook.md#probes
      - alert: RabbitMQTakesNothing
        # The first window is shorter than `for`, so that one failure can't fire the alert. The second part is for a quiet service.
        expr: |
          sum by (result) (rate(image_processor_publishes_total{result!="confirmed"}[2m])) > 0
          or (sum by (result) (rate(image_processor_publishes_total{result!="confirmed"}[10m])) > 1.9 / 600
            unless on () sum(rate(image_processor_publishes_total{result="confirmed"}[10m])) > 0)
        for: 3m
        labels: { severity: warning }
        annotations:
          summary: "The broker doesn't accept messages: {{ $labels.result }}"
          description: >-
            Uploads go on, but their images may start later. `blocked`: its memory or disk is full. `refused`: a queue has reached its
            maximum length, or Kafka's account may not write. `unroutable`: a queue, binding or topic was deleted; restart a worker, which
            creates them. `timed-out`, `unavailable`: the broker is unavailable.
          runbook: docs/operations/runbook.md#messages-and-upkeep
      - alert: LeasesLost
        expr: sum(increase(image_processor_leases_lost_total[15m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Workers lost leases of images that they were processing
          description: >-
            They were stopped, overloaded, or cut off from the database for longer than LEASE_SECONDS, and other workers took over. Some
            work was done twice, and nothing is lost. Check whether the worker's machine is short of CPU or memory (see also
            EventLoopHeldUp).
          runbook: docs/operations/runbook.md#processing-worker
      - alert: MessagesRequeued
        expr: sum(rate(image_processor_deliveries_total{outcome="requeue"}[5m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Workers requeue messages
          description: >-
            The workers can't reach the database. Run `image-processor doctor` where a worker runs to find out why.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: MessagesRejected
        expr: sum(increase(image_processor_deliveries_total{outcome="reject"}[1h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Workers reject messages that they can't read
          description: >-
            Another program writes to the queues. docs/operations/brokers.md says where the messages are set aside. Check who has
            the password of the broker's account.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: RetriesRise
        expr: sum by (reason) (rate(image_processor_retries_total[15m])) / ignoring (reason) group_left sum(rate(image_processor_processed_total[15m])) > 0.1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of all attempts have to be repeated: {{ $labels.reason }}"
          description: >-
            If the reason is the name of a service, check that service. Otherwise see the workers' logs ("image will be retried").
          runbook: docs/operations/runbook.md#processing-worker
      - alert: ProgramErrors
        expr: sum(increase(image_processor_retries_total{reason="program-error"}[1h])) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A bug keeps images from being processed
          description: >-
            The workers' logs have the traceback ("attempt ended by an error in the program"). The images are retried for hours.
            Meanwhile, deploy workers without this bug, for example the previous version.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: RenderProcessesCrash
        expr: sum(increase(image_processor_children_lost_total{reason="crashed"}[1h])) > 3
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} render processes crashed within an hour"
          description: >-
            Either a picture crashes the decoder, or the machine ran out of memory. In the second case the kernel's log says so, and
            WORKER_MEMORY is too low for WORKER_PROCESSES.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: RenderPoolsBreak
        expr: sum(increase(image_processor_pool_restarts_total[1h])) > 3
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Idle render processes are killed again and again
          description: >-
            Most often the kernel kills them because the machine is out of memory. Raise WORKER_MEMORY.
          runbook: docs/operations/runbook.md#processing-worker
      - alert: NoWebhookDelivered
        expr: |
          sum(rate(image_processor_webhook_deliveries_total{outcome!="delivered"}[30m])) > 0
          and sum(rate(image_processor_webhook_deliveries_total{outcome="delivered"}[30m])) == 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: No webhook has got an event for half an hour
          description: >-
            Either every receiver is unavailable, or the workers can't reach the internet: check firewalls and network policies. `image-processor
            webhooks list` names the webhooks, and `image-processor webhooks deliveries ID` the last errors. Events are sent again for
            three days.
          runbook: docs/operations/runbook.md#messages-and-upkeep
      - alert: SweeperDoubts
        expr: sum(increase(image_processor_sweeps_total{result="doubtful"}[3h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The sweep removes nothing: the database may be the wrong one, or not the store's only one"
          description: >-
            `image-processor doctor` says whether another database uses the store. If none does, check that this is the right database and the right
            object store, and whether somebody restored the database. `image-processor sweep --dry-run` lists the objects. If they may go, run `image-processor sweep --however-many`.
          runbook: docs/operations/runbook.md#restore
      - alert: DeletionsWaitForClaim
        expr: max(image_processor_store_unclaimed) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "No file is deleted: the database is a clone, or another has claimed the store"
          description: >-
            Deletions, erasures and the sweep wait, because another database may use the object store. If no other
            installation uses it, run `image-processor claim-bucket`. Never do that for staging on production's store.
          runbook: docs/operations/runbook.md#restore
      - alert: ResultsLost
        expr: sum(increase(image_processor_lost_results_total[1h])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Requests have found missing or damaged results"
          description: >-
            They are made again, but the object store may have a failing disk, or be the wrong one. The gateways' logs name the images.
            Run `image-processor verify --read-data` to find the others.
          runbook: docs/operations/runbook.md#requests-gateway
      - alert: ObjectsLost
        expr: max(image_processor_rows_without_object) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize }} final images have lost their objects"
          description: >-
            The object store lost something or is the wrong one, or somebody restored the database. The workers' logs and `image-processor
            sweep --dry-run` name the images.
          runbook: docs/operations/runbook.md#restore
