# Cases for `promtool test rules`, with the unchanged times of the rules. alerts.rs runs them.
rule_files: [../../packaging/monitoring/alerts.yml]
tests:
  - name: a job without a target raises an alert
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="StrongroomDaemonDown"}', value: 1 }]

  - name: short troubles, expected codes and a backup that is a little late raise none
    interval: 1m
    input_series:
      - { series: 'up{job="strongroom"}', values: 1x3 0 1x30 }
      - { series: 'strongroom_node_up{node="0"}', values: 1x35 }
      - { series: 'strongroom_node_up{node="1"}', values: 1x5 0x3 1x25 }
      - { series: 'strongroom_request_duration_seconds_count{node="0", operation="sign"}', values: 0+100x35 }
      - { series: 'strongroom_request_errors_by_code_total{node="0", code="CKR_DEVICE_ERROR"}', values: 0x10 90x24 }
      - { series: 'strongroom_request_errors_by_code_total{node="0", code="CKR_ATTRIBUTE_SENSITIVE"}', values: 0+10x35 }
      - { series: strongroom_backup_interval_seconds, values: 86400x35 }
      - { series: strongroom_last_backup_timestamp_seconds, values: -86400x35 }
    promql_expr_test:
      - { expr: 'max_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 35m, exp_samples: [] }

  - name: two failures in a hundred raise one, also with a code that is new, and across a restart
    interval: 1m
    input_series:
      - { series: 'up{job="strongroom"}', values: 1x20 }
      - { series: 'strongroom_request_duration_seconds_count{node="0", operation="sign"}', values: 0+100x12 0+100x7 }
      - { series: 'strongroom_request_errors_by_code_total{node="0", code="CKR_DATA_INVALID"}', values: _x9 2+2x3 _ 2+2x6 }
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="StrongroomRequestsFail", code="CKR_DATA_INVALID"}', value: 1 }]

  - name: a daemon's own troubles raise one, with the severity of the worst
    interval: 1m
    input_series:
      - { series: 'up{job="strongroom"}', values: 1x20 }
      - { series: 'strongroom_troubles{instance="a", severity="bad"}', values: 1x20 }
      - { series: 'strongroom_troubles{instance="a", severity="warning"}', values: 1x20 }
      - { series: 'strongroom_troubles{instance="b", severity="bad"}', values: 0x20 }
      - { series: 'strongroom_troubles{instance="b", severity="warning"}', values: 2x20 }
      - { series: 'strongroom_troubles{instance="c", severity="bad", cluster="default"}', values: 1x20 }
    promql_expr_test:
      - expr: count by (instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{instance="a", severity="critical"}', value: 1 }
          - { labels: '{instance="b", severity="warning"}', value: 1 }
