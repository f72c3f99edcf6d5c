# Alerting rules for magne-actors. Add this file to rule_files in prometheus.yml.
# They need Prometheus 2.29 or newer and a scrape interval of at most one minute.
# After a change, run: promtool test rules magne-actors.rules.test.yml
#
# No rule fires for a long queue alone, because a healthy pool that works off a batch has one.
groups:
  - name: magne-actors-instances
    rules:
      # Whatever your scrape job is called, only its targets have had magne_up.
      - alert: MagneInstanceDown
        expr: |
          magne_up == 0
          or (up == 0 and on (job, instance) present_over_time(magne_up[1d]))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "magne-actors on {{ $labels.instance }} is down or cannot be scraped."
          description: "Check that the process is running, and read the end of its log. Its tasks stay in their queues."

      # Service discovery removes the targets of pods that are gone, so no series says that they are down.
      - alert: MagneAllInstancesGone
        expr: |
          max by (job, namespace) (present_over_time(magne_up[1d]))
          unless on (job, namespace) (magne_up or (up and on (job, instance) present_over_time(magne_up[1d])))
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The job {{ $labels.job }} had instances of magne-actors, and now has none."
          description: "Check whether its pods were evicted or cannot be scheduled. Its tasks stay in their queues."

      - alert: MagnePublishingFailing
        expr: max without (kind, name, copy) (magne_warning{kind="publishing_failing"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The broker of {{ $labels.instance }} accepts no messages, usually because of a memory or disk alarm."
          description: "`magne-actors status` shows the broker's reason and the remedy."

      - alert: MagneDelaysFailing
        expr: max without (name, copy) (magne_warning{kind=~"delays_late|delays_missing"})
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The broker of {{ $labels.instance }} does not deliver delayed jobs and retries ({{ $labels.kind }})."
          description: "`magne-actors status` shows the affected delay queues and the remedy."

      - alert: MagneBrokerUnreachable
        expr: magne_broker_up == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no connection to the broker."
          description: "Check the broker, the network and the credentials. `magne-actors why broker` shows the last error. The instance keeps reconnecting."

      - alert: MagneNoFleetLeader
        expr: magne_fleet_members == 0 unless on (job, instance) (magne_broker_up == 0 or magne_warning{kind="publishing_failing"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has no contact with the fleet's leader, which schedules and throttles need."
          description: "`magne-actors status` shows the reason. `magne-actors doctor` checks the permissions on the broker."

      # MagneWorkersCrashing covers the workers.
      - alert: MagneComponentRestarting
        expr: |
          sum without (reason) (increase(magne_restarts_total{reason=~"panic|error", kind!~"worker|slot"}[10m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.child }} on {{ $labels.instance }} keeps failing and being restarted."
          description: "`magne-actors why {{ $labels.child }}` shows its last error."

      - alert: MagneSpoolAlmostFull
        expr: magne_spool_bytes / magne_spool_max_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The spool of {{ $labels.instance }} is more than 80% full. A full spool refuses new jobs."
          description: "Find out why the broker does not accept the spooled messages: `magne-actors why broker`."

      # Several instances may relay the same outbox, and one that can use the database is enough.
      - alert: MagneOutboxStuck
        expr: max by (job, outbox) (magne_outbox_oldest_seconds) > 300 or max by (job, outbox) (magne_outbox_up) == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Committed jobs in the outbox {{ $labels.outbox }} are not being published."
          description: "`magne-actors why outbox:{{ $labels.outbox }}` shows the cause and the remedy."

  - name: magne-actors-pools
    rules:
      - alert: MagnePoolParked
        expr: magne_parked == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The pool {{ $labels.pool }} on {{ $labels.instance }} was stopped because its workers crashed too often."
          description: "Fix the cause that `magne-actors why {{ $labels.pool }}` shows. If the pool does not resume by itself, run `magne-actors restart {{ $labels.pool }}`."

      # A pool also has no consumer while it is paused, parked or shutting down gracefully.
      - alert: MagnePoolStuck
        expr: |
          max without (kind, name, copy) (
            label_replace(magne_warning{kind="pool_stuck"}, "pool", "$1", "name", "(.*)")
            or magne_consumer_starved == 1
            or (magne_consuming == 0 unless ignoring (state) magne_consumer_state{state=~"suspended|draining"} == 1)
          )
          unless on (job, instance) magne_broker_up == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "The pool {{ $labels.pool }} on {{ $labels.instance }} receives or starts no tasks."
          description: "`magne-actors why {{ $labels.pool }}` shows the cause and the remedy."

      - alert: MagneTasksFailing
        expr: max without (kind, copy) (magne_warning{kind="tasks_failing"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Most tasks of the pool {{ $labels.name }} on {{ $labels.instance }} are failing."
          description: "`magne-actors why {{ $labels.name }}` shows the last error. Often a service that the tasks call is down. Waiting retries run by themselves."

      - alert: MagneTaskKeepsFailing
        expr: |
          max without (kind, copy) (magne_warning{kind="task_keeps_failing"})
          unless max without (kind, copy) (magne_warning{kind="tasks_failing"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "All attempts of a task in the pool {{ $labels.name }} on {{ $labels.instance }} are failing."
          description: "`magne-actors why {{ $labels.name }}` shows the task, its last error and its first failure."

      - alert: MagneTasksHanging
        expr: max without (kind, copy) (magne_warning{kind="tasks_hanging"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of the pool {{ $labels.name }} on {{ $labels.instance }} have been running far longer than usual."
          description: "`magne-actors tasks` lists them and `magne-actors cancel ID` ends one. If tasks may take this long, give them a time limit or let them report progress."

      - alert: MagneWorkersCrashing
        expr: sum without (copy) (increase(magne_worker_crashes_total[10m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: "Workers of the pool {{ $labels.pool }} on {{ $labels.instance }} keep crashing."
          description: "`magne-actors logs {{ $labels.pool }}` shows their last output. A worker killed by signal 9 has often run out of memory."

      - alert: MagnePoolFallingBehind
        expr: max without (kind, copy) (magne_warning{kind="falling_behind"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The backlog of the pool {{ $labels.name }} keeps growing."
          description: "Add workers with `magne-actors scale {{ $labels.name }} N`, start more instances, or raise the pool's throttle."

      # The second line covers messages that the broker dead-letters. The third covers a new instance
      # that makes dead letters before its first scrape.
      - alert: MagneNewDeadLetters
        expr: |
          sum by (job, pool) (increase(magne_settlements_total{verdict="dead_lettered"}[10m])) > 0
          or max by (job, pool) (magne_dead_letters) > min by (job, pool) (min_over_time(magne_dead_letters[10m]))
          or sum by (job, pool) (magne_settlements_total{verdict="dead_lettered"} and on (job, instance) time() - process_start_time_seconds < 600) > 0
        labels: {severity: warning}
        annotations:
          summary: "Tasks of the pool {{ $labels.pool }} were moved to the dead-letter queue."
          description: "`magne-actors dlq groups {{ $labels.pool }}` shows their errors. After a fix, `magne-actors dlq replay {{ $labels.pool }} --all` runs them again."

      - alert: MagnePoisonMessage
        expr: sum by (job, pool) (increase(magne_suspects_convicted_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A task of the pool {{ $labels.pool }} crashed its worker repeatedly and was moved to the dead-letter queue."
          description: "`magne-actors dlq show {{ $labels.pool }}` shows the task and how its worker ended."

      - alert: MagneTasksIgnoreTimeout
        expr: magne_tasks_abandoned > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of the pool {{ $labels.pool }} on {{ $labels.instance }} are still running after their timeout."
          description: "`magne-actors tasks` lists them. Make the handler return when its context ends, or use mode process, where the worker can be killed."

      - alert: MagneAckTimeoutNear
        expr: magne_deliveries_old > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Tasks of the pool {{ $labels.pool }} on {{ $labels.instance }} have used half of the broker's ack timeout."
          description: "The broker delivers them again when the timeout ends. Raise consumer_timeout on the broker, or shorten the tasks; see docs/liveness.md."

  - name: magne-actors-warnings
    rules:
      # Several instances may report the same schedule.
      - alert: MagneScheduleNotRunning
        expr: max by (job, kind, name) (magne_warning{kind=~"schedule_task_unknown|schedule_missed|schedule_failing"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The task of the schedule {{ $labels.name }} does not run ({{ $labels.kind }})."
          description: "`magne-actors status --all` shows the cause and the remedy."

      # These warnings are normal during a rolling deployment, so the rule waits longer.
      - alert: MagneConfigurationNotInForce
        expr: max without (copy) (magne_warning{kind=~"schedule_overruled|throttle_overruled|config_differs|pool_overridden"})
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} runs with other settings than its file has for {{ $labels.name }} ({{ $labels.kind }})."
          description: "`magne-actors status` shows the difference and the remedy."

      # All kinds that no rule above covers, including those that later releases add. MagneOutboxStuck
      # covers outbox_failing only if no instance can use the database.
      - alert: MagneOtherWarning
        expr: |
          max without (copy) (magne_warning{
            kind!~"pool_stopped|pool_stuck|tasks_failing|task_keeps_failing|tasks_hanging|workers_crashing|falling_behind",
            kind!~"publishing_failing|delays_late|delays_missing",
            kind!~"schedule_task_unknown|schedule_missed|schedule_failing",
            kind!~"schedule_overruled|throttle_overruled|config_differs|pool_overridden",
            kind!="outbox_failing"
          })
          or max without (copy) (
            magne_warning{kind="outbox_failing"}
            and on (job, name) label_replace(magne_outbox_up == 1, "name", "$1", "outbox", "(.*)")
          )
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.kind }} for {{ $labels.name }}."
          description: "`magne-actors status` shows the cause and the remedy."
