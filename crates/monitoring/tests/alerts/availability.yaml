# Three hours of a region's requests. `promtool test rules` evaluates at this interval whatever a group says, and counts of failures depend on it.
rule_files: [../../../../helm/tidegate/monitoring/rules.yaml]
evaluation_interval: 30s
# Else an alert sees what was recorded now or half a minute ago.
group_eval_order: [tidegate-availability, tidegate-alerts-callers]
tests:
  - name: one request in twenty fails
    interval: 30s
    input_series: &busy
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type=""}', values: 0+2850x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="503", error_type="provider_overloaded"}', values: 0+150x360 }
      - { series: 'tidegate_edge_unroutable_requests_total{region="eu", instance="a"}', values: 0x360 }
    promql_expr_test:
      - expr: round(tidegate:failed_requests:ratio_rate1h, 0.001)
        eval_time: 2h
        exp_samples: [{ labels: '{region="eu"}', value: 0.05 }]
    alert_rule_test:
      - alertname: TidegateRequestsFail
        eval_time: 1h
        exp_alerts:
          - exp_labels: { severity: critical, region: eu }
            exp_annotations: &fail { summary: 5% of all requests fail in eu., runbook_url: docs/operate/alerts.md#tidegaterequestsfail }
          - exp_labels: { severity: warning, region: eu }
            exp_annotations: *fail

  - name: streams that break off count, callers that leave or ask for too much do not
    interval: 30s
    input_series:
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type=""}', values: 0+2700x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type="timeout"}', values: 0+30x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="429", error_type="rate_limit_exceeded"}', values: 0+200x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="499", error_type="cancelled"}', values: 0+40x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type="cancelled"}', values: 0+20x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type="tool_error"}', values: 0+10x360 }
      - { series: 'tidegate_edge_unroutable_requests_total{region="eu", instance="a"}', values: 0x360 }
    promql_expr_test:
      - expr: round(tidegate:failed_requests:ratio_rate5m, 0.001)
        eval_time: 1h
        exp_samples: [{ labels: '{region="eu"}', value: 0.01 }]

  - name: it is over, and the short window ends the alert
    interval: 30s
    input_series:
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type=""}', values: 0+2850x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="503", error_type="server"}', values: 0+150x60 9000x300 }
      - { series: 'tidegate_edge_unroutable_requests_total{region="eu", instance="a"}', values: 0x360 }
    alert_rule_test:
      - alertname: TidegateRequestsFail
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: critical, region: eu }
            exp_annotations: *fail
          - exp_labels: { severity: warning, region: eu }
            exp_annotations: *fail
      - alertname: TidegateRequestsFail
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: warning, region: eu }
            exp_annotations: { summary: 2.277% of all requests fail in eu., runbook_url: docs/operate/alerts.md#tidegaterequestsfail }

  - name: one of a thousand may fail, and at night three of twenty wake nobody
    interval: 30s
    input_series:
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="200", error_type=""}', values: 0+3000x360 }
      - { series: 'tidegate_edge_requests_total{region="eu", instance="a", model="m", status="503", error_type="server"}', values: 0+2x360 }
      - { series: 'tidegate_edge_requests_total{region="us", instance="b", model="m", status="200", error_type=""}', values: 0x100 0+1x17 17x250 }
      - { series: 'tidegate_edge_requests_total{region="us", instance="b", model="m", status="503", error_type="server"}', values: 0x100 0+1x3 3x260 }
      - { series: 'tidegate_edge_unroutable_requests_total{region="eu", instance="a"}', values: 0x360 }
      - { series: 'tidegate_edge_unroutable_requests_total{region="us", instance="b"}', values: 0x360 }
    alert_rule_test:
      - { alertname: TidegateRequestsFail, eval_time: 53m, exp_alerts: [] }
      - { alertname: TidegateRequestsFail, eval_time: 3h, exp_alerts: [] }
