# RabbitMQ and MinIO, by their own metrics.
groups:
  - name: services
    rules:
      - alert: RabbitMQMemoryAlarm
        expr: max(rabbitmq_alarms_memory_used_watermark) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: RabbitMQ is out of memory and accepts no messages
          description: >-
            Uploads go on, but their images start later. Check that the workers work (see WorkersDoNothing). Many messages in
            `images.dead` take memory, too: purge that queue in RabbitMQ's console. Otherwise raise `vm_memory_high_watermark` and the
            container's memory.
          runbook: docs/operations/runbook.md#probes
      - alert: RabbitMQDiskAlarm
        expr: max(rabbitmq_alarms_free_disk_space_watermark) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: RabbitMQ's disk is full, and it accepts no messages
          description: >-
            Uploads go on, but their images start later. Make room on the disk of RabbitMQ's volume.
          runbook: docs/operations/runbook.md#probes
      - alert: RabbitMQDiskFillsUp
        expr: min(rabbitmq_disk_space_available_bytes / rabbitmq_disk_space_available_limit_bytes) < 2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: RabbitMQ's disk is nearly full
          description: >-
            It has {{ $value | printf "%.1f" }} times as much room as the limit at which RabbitMQ stops accepting messages. Make room.
          runbook: docs/operations/runbook.md#probes
      - alert: MinIODiskFillsUp
        expr: min(minio_cluster_capacity_usable_free_bytes / minio_cluster_capacity_usable_total_bytes) < 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "MinIO has {{ $value | humanizePercentage }} of its room left"
          description: >-
            When it is full, uploads fail. Add room, or keep images for a shorter time (RETENTION_DAYS).
          runbook: docs/operations/runbook.md#messages-and-upkeep
      - alert: MinIODriveOffline
        expr: max(minio_cluster_drive_offline_total) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanize }} of MinIO's drives are offline"
          description: >-
            Uploads and reads go on as long as enough drives are left. MinIO's console says which drive it is; check its machine.
          runbook: docs/operations/runbook.md#probes
