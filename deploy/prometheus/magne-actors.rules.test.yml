# Tests of the alerting rules: promtool test rules magne-actors.rules.test.yml
#
# Each check lists all alerts that fire at that time, so it also shows that no other alert does.
# A series has one value for each minute. 1x4 is five times the value 1, and _x5 is five gaps.
rule_files: [magne-actors.rules.yml]
evaluation_interval: 1m

tests:
  # Healthy situations: no alert fires at any time.
  - name: a busy pool works off a large backlog for an hour
    interval: 1m
    input_series:
      - {series: 'up{job="magne", instance="a"}', values: 1x60}
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x60}
      - {series: 'magne_broker_up{job="magne", instance="a"}', values: 1x60}
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 3x60}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x60}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="paused"}', values: 1x60}
      - {series: 'magne_watermark_paused{job="magne", instance="a", pool="mail"}', values: 1x60}
      - {series: 'magne_pool_condition{job="magne", instance="a", pool="mail", condition="busy"}', values: 1x60}
      - {series: 'magne_queue_messages{job="magne", instance="a", pool="mail"}', values: 90000-1000x60}
      - {series: 'magne_retries_waiting{job="magne", instance="a", pool="mail"}', values: 20x60}
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="acked"}', values: 0+1000x60}
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="retried"}', values: 0+5x60}
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="dead_lettered"}', values: 7x60}
      - {series: 'magne_dead_letters{job="magne", instance="a", pool="mail"}', values: 7x60}
      - {series: 'magne_consumer_starved{job="magne", instance="a", pool="mail"}', values: 0x60}
      - {series: 'magne_parked{job="magne", instance="a", pool="mail"}', values: 0x60}
      - {series: 'magne_tasks_abandoned{job="magne", instance="a", pool="mail"}', values: 0x60}
      - {series: 'magne_deliveries_old{job="magne", instance="a", pool="mail"}', values: 0x60}
      - {series: 'magne_spool_bytes{job="magne", instance="a"}', values: 10x60}
      - {series: 'magne_spool_max_bytes{job="magne", instance="a"}', values: 100x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: an instance shuts down gracefully for 20 minutes, restarts, and resets its counters
    interval: 1m
    input_series:
      - {series: 'up{job="magne", instance="a"}', values: 1x24 0 1x34}
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x24 stale 0 1x33}
      - {series: 'magne_broker_up{job="magne", instance="a"}', values: 1x24 stale 0 1x33}
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 3x24 stale 0 3x33}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x4 0x19 stale 0 1x33}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="draining"}', values: 0x4 1x19 stale 0x34}
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="dead_lettered"}', values: 7x24 stale 0x34}
      - {series: 'magne_worker_crashes_total{job="magne", instance="a", pool="mail"}', values: 5x24 stale 0x34}
      - {series: 'magne_suspects_convicted_total{job="magne", instance="a", pool="mail"}', values: 1x24 stale 0x34}
      - {series: 'magne_restarts_total{job="magne", instance="a", kind="router", child="router:mail", reason="error"}', values: 4x24 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: a rolling deployment overrules a schedule and a throttle for 20 minutes
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="schedule_overruled", name="report"}', values: 1x20 stale}
      - {series: 'magne_warning{job="magne", instance="a", kind="throttle_overruled", name="api"}', values: 1x20 stale}
      - {series: 'magne_warning{job="magne", instance="a", kind="config_differs", name="magne.yaml"}', values: 1x2 stale}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: an operator pauses a pool and restarts its workers
    interval: 1m
    input_series:
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 0x60}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="suspended"}', values: 1x60}
      - {series: 'magne_restarts_total{job="magne", instance="a", kind="pool", child="pool:mail", reason="shutdown"}', values: 0+8x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: the broker restarts, and two workers crash
    interval: 1m
    input_series:
      - {series: 'magne_broker_up{job="magne", instance="a"}', values: 1x9 0 0 1x48}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x9 0 0 1x48}
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 3x9 0 0 0 3x47}
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_stuck", name="mail"}', values: _x10 1 1 stale}
      - {series: 'magne_worker_crashes_total{job="magne", instance="a", pool="mail"}', values: 0x19 1 2x39}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  - name: a target of another program is down
    interval: 1m
    input_series:
      - {series: 'up{job="node", instance="a"}', values: 0x60}
      - {series: 'up{job="magne", instance="a"}', values: 1x60}
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x60}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[1h])', eval_time: 60m, exp_samples: []}

  # Incidents.
  - name: the process is gone
    interval: 1m
    input_series:
      - {series: 'up{job="magne", instance="a"}', values: 1x4 0x30}
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneInstanceDown", alertstate="firing", severity="critical", job="magne", instance="a"}', value: 1}

  - name: the supervision tree is down
    interval: 1m
    input_series:
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x4 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneInstanceDown", alertstate="firing", severity="critical", job="magne", instance="a"}', value: 1}

  - name: the broker is unreachable, which raises one alert and not one for each pool
    interval: 1m
    input_series:
      - {series: 'magne_broker_up{job="magne", instance="a"}', values: 1x4 0x20}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x4 0x20}
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 3x4 0x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_stuck", name="mail"}', values: _x5 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneBrokerUnreachable", alertstate="firing", severity="critical", job="magne", instance="a"}', value: 1}

  - name: the fleet has no leader
    interval: 1m
    input_series:
      - {series: 'magne_broker_up{job="magne", instance="a"}', values: 1x20}
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 3x4 0x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneNoFleetLeader", alertstate="firing", severity="warning", job="magne", instance="a"}', value: 1}

  - name: a router keeps failing
    interval: 1m
    input_series:
      - {series: 'magne_restarts_total{job="magne", instance="a", kind="router", child="router:mail", reason="panic"}', values: 0x9 1+1x9}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneComponentRestarting", alertstate="firing", severity="warning", job="magne", instance="a", kind="router", child="router:mail"}', value: 1}

  - name: the spool fills
    interval: 1m
    input_series:
      - {series: 'magne_spool_bytes{job="magne", instance="a"}', values: 70x9 90x10}
      - {series: 'magne_spool_max_bytes{job="magne", instance="a"}', values: 100x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneSpoolAlmostFull", alertstate="firing", severity="warning", job="magne", instance="a"}', value: 1}

  - name: a row stays in one outbox, and the database of another is down
    interval: 1m
    input_series:
      - {series: 'magne_outbox_up{job="magne", instance="a", outbox="shop"}', values: 1x20}
      - {series: 'magne_outbox_up{job="magne", instance="b", outbox="shop"}', values: 0x20}
      - {series: 'magne_outbox_oldest_seconds{job="magne", instance="a", outbox="shop"}', values: 0+60x20}
      - {series: 'magne_outbox_up{job="magne", instance="a", outbox="crm"}', values: 1x5 0x14}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 8m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 10m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneOutboxStuck", alertstate="firing", severity="critical", job="magne", outbox="shop"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneOutboxStuck", alertstate="firing", severity="critical", job="magne", outbox="crm"}', value: 1}

  - name: no instance can use the database of one outbox, and only one cannot use that of another
    interval: 1m
    input_series:
      - {series: 'magne_outbox_up{job="magne", instance="a", outbox="crm"}', values: 0x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="outbox_failing", name="crm"}', values: 1x20}
      - {series: 'magne_outbox_up{job="magne", instance="a", outbox="shop"}', values: 1x20}
      - {series: 'magne_outbox_up{job="magne", instance="b", outbox="shop"}', values: 0x20}
      - {series: 'magne_warning{job="magne", instance="b", kind="outbox_failing", name="shop"}', values: 1x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneOutboxStuck", alertstate="firing", severity="critical", job="magne", outbox="crm"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneOtherWarning", alertstate="firing", severity="warning", job="magne", instance="b", kind="outbox_failing", name="shop"}', value: 1}

  - name: a pool is parked
    interval: 1m
    input_series:
      - {series: 'magne_parked{job="magne", instance="a", pool="mail"}', values: 0x4 1x20}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x4 0x20}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="suspended"}', values: 0x4 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_stopped", name="mail"}', values: _x5 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 25m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoolParked", alertstate="firing", severity="critical", job="magne", instance="a", pool="mail"}', value: 1}

  - name: a pool is stuck in two replicas, which raises one alert
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_stuck", name="mail", copy="1"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_stuck", name="mail", copy="2"}', values: 1x20}
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail", copy="1"}', values: 0x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoolStuck", alertstate="firing", severity="critical", job="magne", instance="a", pool="mail"}', value: 1}

  - name: a consumer receives nothing although messages wait
    interval: 1m
    input_series:
      - {series: 'magne_consumer_starved{job="magne", instance="a", pool="mail"}', values: 0x4 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoolStuck", alertstate="firing", severity="critical", job="magne", instance="a", pool="mail"}', value: 1}

  - name: the broker refuses a consumer while another pool is paused
    interval: 1m
    input_series:
      - {series: 'magne_consuming{job="magne", instance="a", pool="mail"}', values: 1x4 0x10}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="failed"}', values: 0x4 1x10}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="mail", state="suspended"}', values: 0x15}
      - {series: 'magne_consuming{job="magne", instance="a", pool="other"}', values: 0x15}
      - {series: 'magne_consumer_state{job="magne", instance="a", pool="other", state="suspended"}', values: 1x15}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoolStuck", alertstate="firing", severity="critical", job="magne", instance="a", pool="mail"}', value: 1}

  - name: tasks fail until a service is back
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="tasks_failing", name="mail"}', values: 1x20 stale}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneTasksFailing", alertstate="firing", severity="critical", job="magne", instance="a", name="mail"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 22m, exp_samples: []}

  - name: one task fails, and later the whole pool
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="task_keeps_failing", name="mail"}', values: 1x40}
      - {series: 'magne_warning{job="magne", instance="a", kind="tasks_failing", name="mail"}', values: _x25 1x15}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneTaskKeepsFailing", alertstate="firing", severity="warning", job="magne", instance="a", name="mail"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 35m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneTasksFailing", alertstate="firing", severity="critical", job="magne", instance="a", name="mail"}', value: 1}

  - name: tasks hang
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="tasks_hanging", name="mail"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneTasksHanging", alertstate="firing", severity="warning", job="magne", instance="a", name="mail"}', value: 1}

  - name: a worker crashes every minute
    interval: 1m
    input_series:
      - {series: 'magne_worker_crashes_total{job="magne", instance="a", pool="mail"}', values: 0x9 1+1x20}
      - {series: 'magne_restarts_total{job="magne", instance="a", kind="slot", child="mail", reason="error"}', values: 0x9 1+1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="workers_crashing", name="mail"}', values: _x12 1x18}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 11m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneWorkersCrashing", alertstate="firing", severity="warning", job="magne", instance="a", pool="mail"}', value: 1}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneWorkersCrashing", alertstate="firing", severity="warning", job="magne", instance="a", pool="mail"}', value: 1}

  - name: the backlog keeps growing
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="falling_behind", name="mail"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoolFallingBehind", alertstate="firing", severity="warning", job="magne", instance="a", name="mail"}', value: 1}

  - name: one task becomes a dead letter
    interval: 1m
    input_series:
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="dead_lettered"}', values: 0x4 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneNewDeadLetters", alertstate="firing", severity="warning", job="magne", pool="mail"}', value: 1}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 20m, exp_samples: []}

  - name: a task keeps crashing its worker
    interval: 1m
    input_series:
      - {series: 'magne_suspects_convicted_total{job="magne", instance="a", pool="mail"}', values: 0x4 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePoisonMessage", alertstate="firing", severity="warning", job="magne", pool="mail"}', value: 1}

  - name: a handler ignores its timeout
    interval: 1m
    input_series:
      - {series: 'magne_tasks_abandoned{job="magne", instance="a", pool="mail"}', values: 0x4 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 11m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneTasksIgnoreTimeout", alertstate="firing", severity="warning", job="magne", instance="a", pool="mail"}', value: 1}

  - name: a task nears the ack timeout
    interval: 1m
    input_series:
      - {series: 'magne_deliveries_old{job="magne", instance="a", pool="mail"}', values: 0x4 1x10}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 5m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 7m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneAckTimeoutNear", alertstate="firing", severity="warning", job="magne", instance="a", pool="mail"}', value: 1}

  - name: schedules do not run
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="schedule_task_unknown", name="report"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="schedule_missed", name="report"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="schedule_failing", name="report"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 4m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneScheduleNotRunning", alertstate="firing", severity="warning", job="magne", kind="schedule_task_unknown", name="report"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneScheduleNotRunning", alertstate="firing", severity="warning", job="magne", kind="schedule_missed", name="report"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneScheduleNotRunning", alertstate="firing", severity="warning", job="magne", kind="schedule_failing", name="report"}', value: 1}

  - name: the configuration in force keeps differing from the file
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="schedule_overruled", name="report"}', values: 1x40}
      - {series: 'magne_warning{job="magne", instance="a", kind="throttle_overruled", name="api"}', values: 1x40}
      - {series: 'magne_warning{job="magne", instance="a", kind="config_differs", name="magne.yaml"}', values: 1x40}
      - {series: 'magne_warning{job="magne", instance="a", kind="pool_overridden", name="mail"}', values: 1x40}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 29m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 31m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneConfigurationNotInForce", alertstate="firing", severity="warning", job="magne", instance="a", kind="schedule_overruled", name="report"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneConfigurationNotInForce", alertstate="firing", severity="warning", job="magne", instance="a", kind="throttle_overruled", name="api"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneConfigurationNotInForce", alertstate="firing", severity="warning", job="magne", instance="a", kind="config_differs", name="magne.yaml"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneConfigurationNotInForce", alertstate="firing", severity="warning", job="magne", instance="a", kind="pool_overridden", name="mail"}', value: 1}

  - name: other warnings last
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="throttle_exhausted", name="mail"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="throttle_key_missing", name="mail"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="backlog_deferred", name="mail"}', values: 1x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="of_a_later_release", name="mail"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 14m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 16m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneOtherWarning", alertstate="firing", severity="warning", job="magne", instance="a", kind="throttle_exhausted", name="mail"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneOtherWarning", alertstate="firing", severity="warning", job="magne", instance="a", kind="throttle_key_missing", name="mail"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneOtherWarning", alertstate="firing", severity="warning", job="magne", instance="a", kind="backlog_deferred", name="mail"}', value: 1}
          - {labels: 'ALERTS{alertname="MagneOtherWarning", alertstate="firing", severity="warning", job="magne", instance="a", kind="of_a_later_release", name="mail"}', value: 1}

  - name: all pods have vanished
    interval: 1m
    input_series:
      - {series: 'up{job="magne", instance="a"}', values: 1x4 stale}
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x4 stale}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 7m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 9m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneAllInstancesGone", alertstate="firing", severity="critical", job="magne"}', value: 1}

  - name: a new pod replaces an old one
    interval: 1m
    input_series:
      - {series: 'magne_up{job="magne", instance="a"}', values: 1x4 stale}
      - {series: 'magne_up{job="magne", instance="b"}', values: _x6 1x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 15m
        exp_samples: []

  - name: the broker has an alarm
    interval: 1m
    input_series:
      - {series: 'magne_fleet_members{job="magne", instance="a"}', values: 0x20}
      - {series: 'magne_warning{job="magne", instance="a", kind="publishing_failing", name="broker"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 0m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagnePublishingFailing", alertstate="firing", severity="critical", job="magne", instance="a"}', value: 1}

  - name: delayed jobs are late
    interval: 1m
    input_series:
      - {series: 'magne_warning{job="magne", instance="a", kind="delays_late", name="broker"}', values: 1x20}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 2m, exp_samples: []}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 18m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneDelaysFailing", alertstate="firing", severity="critical", kind="delays_late", job="magne", instance="a"}', value: 1}

  - name: the broker dead-letters messages
    interval: 1m
    input_series:
      - {series: 'magne_dead_letters{job="magne", instance="a", pool="mail"}', values: 7x4 50x10}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneNewDeadLetters", alertstate="firing", severity="warning", job="magne", pool="mail"}', value: 1}

  - name: a new instance makes dead letters before its first scrape
    interval: 1m
    input_series:
      - {series: 'process_start_time_seconds{job="magne", instance="a"}', values: _x5 270x10}
      - {series: 'magne_settlements_total{job="magne", instance="a", pool="mail", verdict="dead_lettered"}', values: _x5 50x10}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 6m
        exp_samples:
          - {labels: 'ALERTS{alertname="MagneNewDeadLetters", alertstate="firing", severity="warning", job="magne", pool="mail"}', value: 1}
