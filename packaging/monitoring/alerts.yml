# Alert rules for Prometheus. List this file under `rule_files`, and call the job that scrapes the daemon "strongroom".
# docs/reference/metrics.md describes the metrics. Run the commands on the daemon's machine, with sudo if the daemon is the packaged service.
groups:
  - name: strongroom
    rules:
      - alert: StrongroomDaemonDown
        expr: up{job="strongroom"} == 0 or absent(up{job="strongroom"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ with $labels.instance }}The daemon at {{ . }} doesn't respond{{ else }}The job "strongroom" has no target{{ end }}
          description: >-
            Run `strongroom status`. If the daemon has exited, read its log and start it again. If it's running, compare `[metrics]`
            in its configuration with the job's target.

      - alert: StrongroomDaemonTrouble
        # One alert for each daemon, with the severity of its worst problem. A failed call counts as a problem for five minutes.
        expr: >-
          strongroom_troubles{cluster="", severity="bad"} > 0
          or ignoring (severity) strongroom_troubles{cluster="", severity="warning"} > 0
        for: 10m
        labels:
          severity: '{{ if eq $labels.severity "bad" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: The daemon at {{ $labels.instance }} has a problem
          description: >-
            Run `strongroom status`. It reports the problem, such as low disk space, an AWS API that isn't served or whose calls
            fail, or a damaged backup or audit log.

      - alert: StrongroomClusterDown
        expr: strongroom_cluster_served == 0 or max without (node) (strongroom_node_up) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: No node of cluster {{ $labels.cluster }} is up
          description: >-
            Applications can't use the cluster's keys. Run `strongroom status` to see the state of the nodes, or why the daemon can't
            open the cluster.

      - alert: StrongroomNodeDown
        # If no node is up, StrongroomClusterDown says so once.
        expr: strongroom_node_up == 0 and ignoring (node) max without (node) (strongroom_node_up) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Node {{ $labels.node }} of cluster {{ $labels.cluster }} is stopped or disconnected
          description: >-
            Run `strongroom node list --cluster {{ $labels.cluster }}`. With several machines, check the node's machine and etcd.

      - alert: StrongroomRequestsFail
        # The excluded return codes are normal for a correct application.
        expr: >-
          sum without (node) (rate(strongroom_request_errors_by_code_total{
            code!~"CKR_(ATTRIBUTE_SENSITIVE|ATTRIBUTE_TYPE_INVALID|BUFFER_TOO_SMALL|FUNCTION_NOT_SUPPORTED|USER_ALREADY_LOGGED_IN)"
          }[5m]))
          / ignoring (code) group_left sum without (node, operation) (rate(strongroom_request_duration_seconds_count[5m]))
          > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $value | humanizePercentage }} of the requests to cluster {{ $labels.cluster }} fail with {{ $labels.code }}
          description: >-
            Run `strongroom console` to see the failed calls with their users and keys. docs/reference/errors.md explains the code.

      - alert: StrongroomRequestsSlow
        # Logins, new keys and commits take longer by design.
        expr: >-
          histogram_quantile(0.99, sum without (node) (
            rate(strongroom_request_duration_seconds_bucket{operation=~"sign|verify|encrypt|decrypt"}[5m])
          )) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          # The value is only an estimate between two limits of the histogram.
          summary: The p99 of {{ $labels.operation }} in cluster {{ $labels.cluster }} is above 100 ms
          description: Check the load of the machine. Run `strongroom console` to see the slow nodes and calls.

      - alert: StrongroomUserLocked
        expr: strongroom_locked_users > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A user of cluster {{ $labels.cluster }} is locked after failed logins
          description: >-
            Run `strongroom user list --cluster {{ $labels.cluster }}`. Fix the application that uses the wrong password. Then have an
            officer set a new password with `user change-password`.

      - alert: StrongroomBackupOverdue
        # A cluster without any backup has no timestamp. The daemon gets an hour for its attempts.
        expr: >-
          strongroom_backup_interval_seconds
          unless time() - strongroom_last_backup_timestamp_seconds < strongroom_backup_interval_seconds + 3600
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The scheduled backup of cluster {{ $labels.cluster }} is missing
          description: Run `strongroom backup create --cluster {{ $labels.cluster }}`. It makes a backup, or says why it can't.

      - alert: StrongroomCertificateExpires
        expr: (strongroom_certificate_expiry_timestamp_seconds - time()) / 86400 < 30
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: >-
            The certificate "{{ $labels.kind }}{{ with $labels.id }} {{ . }}{{ end }}"{{ with $labels.cluster }} of cluster {{ . }}{{ end }}
            {{ if gt $value 0.0 }}expires in {{ $value | printf "%.0f" }} days{{ else }}has expired{{ end }}
          description: >-
            docs/guides/metrics.md says how to replace each kind.{{ with $labels.cluster }}
            Run `strongroom cluster certificates --cluster {{ . }}` to see the cluster's certificates.{{ end }}

      - alert: StrongroomAuditLogLarge
        expr: strongroom_audit_log_bytes > 10 * 1024 ^ 3
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The audit logs of cluster {{ $labels.cluster }} have {{ $value | humanize1024 }}B
          description: >-
            The daemon rejects logins and changes if the disk is full. Run
            `strongroom audit verify --cluster {{ $labels.cluster }}`, and set a retention period as docs/reference/audit-log.md describes.

      - alert: StrongroomFaultsActive
        expr: strongroom_active_faults > 0
        for: 5m
        labels:
          severity: info
        annotations:
          summary: Cluster {{ $labels.cluster }} has injected faults
          description: >-
            The faults may be causing other alerts. Run `strongroom fault list --cluster {{ $labels.cluster }}` for the fault plan, and
            `strongroom node list --cluster {{ $labels.cluster }}` for the faults of nodes.
