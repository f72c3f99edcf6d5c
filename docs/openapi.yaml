# The control socket for programs. internal/program/control/openapi_test.go holds this
# file against the handlers and their answers; control-api.md is for people.
openapi: 3.1.0
info:
  title: magne-actors control socket
  version: "1"
  description: HTTP on a unix socket with mode 0600, where the host in the URL does not matter, and with a token on the address control.listen.
  license: {name: see LICENSE, identifier: Apache-2.0}
servers: [{url: "http://magne-actors", description: The socket.}, {url: "https://{address}", description: control.listen., variables: {address: {default: "127.0.0.1:7070"}}}]
security: [{}, {token: []}]
paths:
  /v1/tree:
    get:
      summary: The supervision tree.
      responses:
        "200": {$ref: "#/components/responses/Node"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/status:
    get:
      summary: A summary of the tree.
      responses:
        "200": {description: The summary., content: {application/json: {schema: {$ref: "#/components/schemas/Status"}}}}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/nodes/{id}:
    get:
      summary: A node and those below it, with stack traces and the last exits of worker processes. It is 503 for a node of a replica that does not respond.
      parameters: [{$ref: "#/components/parameters/id"}]
      responses:
        "200": {$ref: "#/components/responses/Node"}
        "404": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/events:
    get:
      summary: The last 1024 events of the nodes, oldest first.
      parameters:
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/tail"}
        - {$ref: "#/components/parameters/node"}
        - {name: type, in: query, description: "Only events of this type; may be given several times.", schema: {type: array, items: {type: string}}}
      responses:
        "200": {description: The events., content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Event"}}}}}
        "400": {$ref: "#/components/responses/Problem"}
        "429": {$ref: "#/components/responses/Problem"}
  /v1/logs:
    get:
      summary: The last 4096 log records, up to 4 MiB, oldest first.
      parameters:
        - {$ref: "#/components/parameters/after"}
        - {$ref: "#/components/parameters/wait"}
        - {$ref: "#/components/parameters/tail"}
        - {$ref: "#/components/parameters/node"}
        - {name: level, in: query, description: Only entries of at least this level., schema: {enum: [debug, info, warn, error]}}
      responses:
        "200": {description: The entries., content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Entry"}}}}}
        "400": {$ref: "#/components/responses/Problem"}
        "429": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/pools:
    get:
      summary: Whether each pool does its work, with an hour of figures.
      responses:
        "200": {description: The pools., content: {application/json: {schema: {$ref: "#/components/schemas/Work"}}}}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/tasks:
    get:
      summary: The jobs that run.
      responses:
        "200":
          description: The tasks.
          headers: {Magne-Incomplete: {description: A human-readable reason why the jobs of some replicas are missing., schema: {type: string}}}
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Task"}}}}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/jobs:
    get:
      summary: A page of job records without their results, the most recently changed first.
      parameters:
        - {name: state, in: query, description: "Only jobs in this state.", schema: {type: string}}
        - {name: queue, in: query, description: "Only jobs of this queue.", schema: {type: string}}
        - {name: task, in: query, description: "Only jobs of this task.", schema: {type: string}}
        - {name: prefix, in: query, description: "Only ids that begin with this text. The list is then sorted by id.", schema: {type: string}}
        - {name: since, in: query, description: "Only records that have changed since this time.", schema: {type: string, format: date-time}}
        - {name: grep, in: query, description: "Text in the arguments, the result or the error.", schema: {type: string}}
        - {name: limit, in: query, description: "The size of the page; 50 by default.", schema: {type: integer, minimum: 1, maximum: 1000}}
        - {name: after, in: query, description: "The field next of the previous page.", schema: {type: string}}
      responses:
        "200": {description: The page., content: {application/json: {schema: {$ref: "#/components/schemas/JobPage"}}}}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/jobs/status:
    get:
      summary: The record of a job. Without one, its state is unknown.
      parameters:
        - {name: id, in: query, required: true, description: The id of the job., schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Job"}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/jobs/wait:
    get:
      summary: The record of a job, once the job has ended or the timeout has passed.
      parameters:
        - {name: id, in: query, required: true, description: The id of the job., schema: {type: string}}
        - {name: timeout, in: query, description: "A duration such as 5s; at most 10s, which is the default.", schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Job"}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/jobs/cancel:
    post:
      summary: Cancel a job, whether it is queued, waiting or running.
      parameters:
        - {name: id, in: query, required: true, description: The id of the job., schema: {type: string}}
      responses:
        "200": {$ref: "#/components/responses/Job"}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/jobs/signal:
    post:
      summary: Send a signal to a job with steps. For a durable task, the signals of a name form a queue.
      parameters:
        - {name: id, in: query, required: true, description: The id of the job., schema: {type: string}}
        - {name: name, in: query, required: true, description: The name of the signal., schema: {type: string}}
        - {name: key, in: query, description: Signals of one name with the same key count once., schema: {type: string}}
        - {name: expires, in: query, description: "How long the signal is kept if no wait takes it, such as 5m.", schema: {type: string}}
      requestBody: {description: The value of the signal; null if the body is empty., content: {application/json: {schema: {}}}}
      responses:
        "200": {$ref: "#/components/responses/Job"}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/restart/{id}:
    post:
      summary: Restart any node except the root, and answer when it is up.
      parameters: [{$ref: "#/components/parameters/id"}, {$ref: "#/components/parameters/untilDone"}]
      responses:
        "200": {description: It is up., content: {application/json: {schema: {type: object}}}}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/scale/{pool}:
    post:
      summary: Give a pool a number of workers, and answer when they are up or gone.
      parameters: [{$ref: "#/components/parameters/pool"}, {name: workers, in: query, required: true, schema: {type: integer, minimum: 1}}, {$ref: "#/components/parameters/untilDone"}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/Problem"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/pause/{pool}:
    post:
      summary: Have a pool take no more jobs until it is resumed.
      parameters: [{$ref: "#/components/parameters/pool"}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/resume/{pool}:
    post:
      summary: Have a pool take jobs again.
      parameters: [{$ref: "#/components/parameters/pool"}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/limit/{pool}:
    post:
      summary: Set the watermarks of a pool.
      parameters: [{$ref: "#/components/parameters/pool"}, {name: high, in: query, required: true, schema: {type: integer, minimum: 1}}, {name: low, in: query, description: Half of high if absent., schema: {type: integer, minimum: 0}}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/Problem"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/signal/{id}:
    post:
      summary: Send a signal to the process of a slot.
      parameters: [{$ref: "#/components/parameters/id"}, {name: signal, in: query, required: true, description: "TERM, SIGTERM or 15.", schema: {type: string}}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "400": {$ref: "#/components/responses/Problem"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/recycle/{id}:
    post:
      summary: Replace the process of a slot with one that starts after the request.
      description: A caller who disconnects cancels the replacement, unless the old process has already been told to exit.
      parameters:
        - {$ref: "#/components/parameters/id"}
        - {$ref: "#/components/parameters/untilDone"}
        - {name: since, in: query, schema: {type: string, format: date-time}, description: "The start of your deployment. A Celery or Dramatiq worker is not forked from a process that has loaded the code before this time."}
      responses:
        "400": {$ref: "#/components/responses/Problem"}
        "200": {$ref: "#/components/responses/Done"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/kill/{id}:
    post:
      summary: Kill the process of a slot.
      parameters: [{$ref: "#/components/parameters/id"}]
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/cancel:
    post:
      summary: Cancel the running jobs with an id.
      parameters: [{name: task, in: query, required: true, description: "The id of a message, or of a task as /v1/tasks has it.", schema: {type: string}}]
      responses:
        "200": {description: They are told., content: {application/json: {schema: {$ref: "#/components/schemas/Canceled"}}}}
        "400": {$ref: "#/components/responses/Problem"}
        "404": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/reload:
    post:
      summary: Read the configuration again, and change what is different.
      description: Without wait, it waits 45 seconds for pools to start, or 59 seconds with replicas.
      parameters:
        - {name: wait, in: query, schema: {type: boolean}, description: "Respond when the reload has ended and its pools have started, without the limit of 59 seconds."}
      responses:
        "200": {$ref: "#/components/responses/Changes"}
        "409": {$ref: "#/components/responses/Problem"}
        "422": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/stop:
    post:
      summary: Start a graceful shutdown, unless one has begun. Not available over TCP.
      description: It responds at once. A Go program gets SIGTERM.
      responses:
        "200": {$ref: "#/components/responses/Done"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/diff:
    post:
      summary: What a reload of the configuration in the body would change.
      requestBody: {required: true, content: {application/yaml: {schema: {type: string}}}}
      responses:
        "200": {$ref: "#/components/responses/Changes"}
        "400": {$ref: "#/components/responses/Problem"}
        "409": {$ref: "#/components/responses/Problem"}
        "422": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /v1/fleet:
    get:
      summary: The fleet as the instance has last heard of it; 404 if it is in none.
      responses:
        "200": {description: The fleet., content: {application/json: {schema: {$ref: "#/components/schemas/Fleet"}}}}
        "404": {$ref: "#/components/responses/Problem"}
  /v1/schedules:
    get:
      summary: A page of the schedules that applications have defined in the job store, sorted by name.
      parameters:
        - {name: prefix, in: query, description: "Only names that begin with this text.", schema: {type: string}}
        - {name: failing, in: query, description: "Only schedules that cannot send their jobs.", schema: {type: boolean}}
        - {name: limit, in: query, description: "The size of the page; 50 by default.", schema: {type: integer, minimum: 1, maximum: 1000}}
        - {name: after, in: query, description: "The field next of the previous page.", schema: {type: string}}
      responses:
        "200": {description: The page., content: {application/json: {schema: {$ref: "#/components/schemas/SchedulePage"}}}}
        "400": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/broker:
    get:
      summary: The status of the embedded broker.
      responses:
        "200": {description: The status., content: {application/json: {schema: {type: object}}}}
        "404": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/broker/amqp:
    get:
      summary: A connection with the embedded broker that needs no password; on the control socket only.
      parameters: [{name: Upgrade, in: header, required: true, schema: {const: amqp}}]
      responses:
        "101": {description: From here on both sides speak AMQP 0-9-1.}
        "426": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/configuration:
    get:
      summary: What the instance runs by, with its secrets; on the control socket only.
      responses:
        "200": {description: The configuration., content: {application/json: {schema: {$ref: "#/components/schemas/Configuration"}}}}
        "501": {$ref: "#/components/responses/Problem"}
        "503": {$ref: "#/components/responses/Problem"}
  /v1/storage:
    get:
      summary: Where the instance keeps its jobs, for a backup; on the control socket only.
      responses:
        "200": {description: The places., content: {application/json: {schema: {$ref: "#/components/schemas/Storage"}}}}
        "409": {$ref: "#/components/responses/Problem"}
        "501": {$ref: "#/components/responses/Problem"}
  /livez:
    get:
      summary: Whether the process answers.
      responses:
        "200": {$ref: "#/components/responses/Well"}
        "503": {$ref: "#/components/responses/Problem"}
  /readyz:
    get:
      summary: Whether the instance does its work.
      responses:
        "200": {$ref: "#/components/responses/Well"}
        "503": {$ref: "#/components/responses/Problem"}
  /metrics:
    get:
      summary: Figures for Prometheus.
      responses:
        "200": {description: The figures., content: {text/plain: {schema: {type: string}}}}
        "501": {$ref: "#/components/responses/Problem"}
components:
  securitySchemes:
    token: {type: http, scheme: bearer, description: "control.token; on the address control.listen only."}
  parameters:
    pool: {name: pool, in: path, required: true, description: The name of a pool., schema: {type: string}}
    after: {name: after, in: query, description: Only those with higher numbers., schema: {type: integer, minimum: 0}}
    wait: {name: wait, in: query, description: "With after, how long to wait for a new entry, such as 30s; at most 1m.", schema: {type: string}}
    untilDone: {name: wait, in: query, description: "Respond when the change has ended, without the limit of 59 seconds.", schema: {type: boolean}}
    tail: {name: tail, in: query, description: "Only so many, the newest.", schema: {type: integer, minimum: 1}}
    node: {name: node, in: query, description: Only those of this node and of those below it., schema: {type: string}}
    id: {name: id, in: path, required: true, description: "The id of a node; its slashes may stand as they are.", schema: {type: string}}
  responses:
    Node: {description: The node., content: {application/json: {schema: {$ref: "#/components/schemas/Node"}}}}
    Job: {description: The record., content: {application/json: {schema: {$ref: "#/components/schemas/Job"}}}}
    Problem: {description: What is wrong., content: {application/json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Done: {description: It is done., content: {application/json: {schema: {type: object, maxProperties: 0}}}}
    Well: {description: It is., content: {application/json: {schema: {$ref: "#/components/schemas/Well"}}}}
    Changes: {description: The changes., content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Change"}}}}}
  schemas:
    Configuration:
      type: object
      required: [file, text, environment, broker_only, socket_only]
      properties:
        file: {type: string, description: Its absolute path.}
        text: {type: string, format: byte, description: What is in it now.}
        environment: {type: array, items: {type: string}, description: "The variables that it uses, as NAME=value."}
        broker_only: {type: boolean, description: There are no pools.}
        socket_only: {type: boolean, description: The broker inside is reached by this socket only.}
        task_queues: {type: object, additionalProperties: {type: string}, description: "The queue of each task of a worker program, as far as the instance knows it."}
        max_bodies: {type: object, additionalProperties: {type: integer}, description: "The max_body of each pool in bytes, which its program may have raised."}
        outboxes: {type: object, additionalProperties: {type: string}, description: "The URLs of the relayed outboxes that the text does not list, by name."}
        library: {type: boolean, description: "The instance is a Go program, so the text is generated."}
        tunnel_url: {type: string, description: "The URL with which to log in to the broker through /v1/broker/amqp, if a Go program has its own way to connect."}
    Storage:
      type: object
      required: [store]
      properties:
        broker_dir: {type: string, description: "The absolute path of the data directory, if the instance runs an embedded broker that has one."}
        store: {type: string, enum: [none, sqlite, postgres, unknown], description: "The job store. It is unknown to a separate broker, and if a Go program has opened the database itself."}
        store_file: {type: string, description: The absolute path of the SQLite file.}
        spool_dir: {type: string, description: The absolute path of the spool.}
    Problem:
      type: object
      required: [error]
      properties:
        error: {type: string}
        mistakes: {type: array, items: {type: string}, description: Of the configuration.}
        changes: {type: array, items: {$ref: "#/components/schemas/Change"}, description: Those that a reload had made before it failed.}
        detail: {$ref: "#/components/schemas/Readiness"}
    Well:
      type: object
      required: [status]
      properties:
        status: {const: ok}
        detail: {$ref: "#/components/schemas/Readiness"}
    Readiness:
      type: object
      required: [ready, reasons, pools]
      properties:
        ready: {type: boolean}
        reasons: {type: array, items: {type: string}}
        unasked: {type: string, description: Why the broker could not be asked what waits.}
        pools:
          type: array
          items:
            type: object
            required: [pool, queue, ready, state, messages, text]
            properties:
              pool: {type: string}
              queue: {type: string}
              ready: {type: boolean}
              state: {enum: [consuming, idle, paused, suspended, connecting, failed, parked, draining, unknown, stalled, unconfirmed, hung]}
              messages: {type: [integer, "null"], description: "That wait in the queue; null: not known."}
              text: {type: string}
              condition: {$ref: "#/components/schemas/Condition"}
              sentence: {type: string}
    Condition: {enum: [stopped, stuck, failing, falling_behind, paused, busy, works, idle], description: liveness.md says when a pool is in which.}
    Work:
      type: object
      required: [pools]
      properties:
        pools: {type: array, items: {$ref: "#/components/schemas/PoolWork"}}
        troubles: {type: array, items: {type: string}, description: What is wrong with the instance as a whole.}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}, description: "Of all pools, schedules and throttles."}
        connected: {type: string, format: date-time, description: Since when there is a session with the broker.}
        asked: {type: string, format: date-time, description: When the broker last said what waits.}
    PoolWork:
      type: object
      required: [pool, queue, condition, sentence, nodes, messages, queued, running, workers, size, per_minute]
      properties:
        pool: {type: string}
        queue: {type: string}
        dead_queue: {type: string, description: The name of the pool's dead-letter queue.}
        condition: {$ref: "#/components/schemas/Condition"}
        sentence: {type: string, description: For people.}
        advice: {type: string, description: For people. The setting with which waiting jobs would start sooner.}
        stops_at: {enum: [broker, queue, workers, tasks], description: Where on the way of a task the cause is.}
        nodes: {type: array, items: {type: string}, description: "The pool's supervisor, or that in each copy."}
        messages: {type: [integer, "null"], description: "That wait in the queue; null: not known."}
        queued: {type: integer, description: Taken from the queue and not started.}
        running: {type: integer}
        workers: {type: integer, description: That are up.}
        size: {type: integer, description: Workers that it is to have.}
        min_size: {type: integer, description: "With autoscaling, the least size."}
        max_size: {type: integer, description: "With autoscaling, the greatest size."}
        paused: {type: boolean, description: "An operator has paused it, whatever its condition."}
        throttle: {$ref: "#/components/schemas/Node/properties/throttle"}
        throttles: {type: array, items: {$ref: "#/components/schemas/Throttle"}, description: Those of the pool and of its tasks.}
        deferred: {type: integer, description: Tasks that fair queuing has put off and that are not yet back in the queue.}
        scheduled: {type: integer, description: Jobs of Celery or Dramatiq that are due within 5 minutes and wait in this instance.}
        sleeping: {type: integer, description: "Jobs with steps that sleep or retry a step, on all instances."}
        awaiting: {type: integer, description: Jobs with steps that wait for a signal or for the jobs that they gather.}
        backlog: {type: object, additionalProperties: {type: integer}, description: "Jobs of all instances that wait in the job store, by the name of their limit."}
        other_delayed: {type: integer, description: Messages in the delay queues that may be jobs that were deferred before a restart.}
        deferred_until: {type: string, format: date-time, description: When the last of them is due.}
        consumers: {type: integer, description: "Of its queue, on all instances. Absent if not known."}
        dead_letters: {type: integer, description: "In its dead-letter queue, from all instances. Absent if not known."}
        not_failed: {type: integer, description: An estimate of how many of the dead letters are this instance's cancelled jobs and expected errors.}
        retries_waiting: {type: integer, description: "Retries that are not yet due: those of all instances with from_records, and otherwise those of this instance."}
        from_records: {type: boolean, description: The retries are counted in the job store.}
        replacements_waiting: {type: integer, description: Jobs that wait for the end of the job that they replace.}
        next_retry: {type: string, format: date-time, description: When the first of them is due.}
        last_error: {type: string, description: The error of the last attempt that failed.}
        failed_in_a_row: {type: integer, description: Attempts that have failed since the last success.}
        failing_since: {type: string, format: date-time, description: When the first of them ended.}
        overdue: {type: integer, description: "Of running: tasks that have run far longer than usual, or beyond their timeout."}
        predictable: {type: boolean, description: The backlog is worked off in order and at a steady rate.}
        crashes: {type: integer, description: Worker crashes since the pool started.}
        last_crash: {type: string, description: How the last worker that crashed ended.}
        dropped_results: {type: object, additionalProperties: {type: integer}, description: "Jobs that are done and whose result was dropped since the pool started, by the name of their task."}
        per_minute: {type: number, description: How fast tasks have finished in the last minute.}
        usual_ns: {type: integer, description: The mean time of a task.}
        last_finished: {type: string, format: date-time, description: Up to 10 s late.}
        hour: {type: array, items: {$ref: "#/components/schemas/Minute"}, description: The present minute last. Not in a status.}
    Warning:
      type: object
      required: [kind, name, cause, remedy]
      properties:
        kind: {type: string, description: One of the kinds in reference/health.md. Later releases may add more.}
        name: {type: string, description: "The pool, schedule, throttle or outbox that it is about."}
        cause: {type: string, description: What is wrong.}
        remedy: {type: string, description: What to do.}
        task: {type: string, description: Set if the pool has one warning of this kind for each affected task.}
    Minute:
      type: object
      required: [start, finished, failed, retried, waiting]
      properties:
        start: {type: string, format: date-time}
        finished: {type: integer}
        failed: {type: integer, description: "Of finished: became dead letters."}
        retried: {type: integer, description: Attempts after which their task was not finished.}
        waiting: {type: integer, description: At its end.}
        messages: {type: integer, description: "Of waiting: in the broker's queue."}
        stored: {type: integer, description: Jobs that waited for a limit in the job store at its end.}
        errors: {type: integer, description: "Attempts that failed, whether retried or not."}
        crashes: {type: integer, description: Of workers.}
        undelivered: {type: integer, description: Child jobs that reached no queue and became dead letters. They are not in finished.}
    Change:
      type: object
      required: [pool, action, keys, text]
      properties:
        pool: {type: string, description: Empty when it is not about one pool.}
        action: {enum: [keep, add, remove, restart, scale, limit, roll, schedule, throttle, outbox, manual], description: "manual: only a restart of the program does it."}
        keys: {type: array, items: {type: string}, description: Those that differ.}
        text: {type: string, description: For people.}
    JobPage:
      type: object
      required: [jobs]
      properties:
        jobs: {type: array, items: {$ref: "#/components/schemas/Job"}}
        next: {type: string, description: The parameter after for the next page; absent on the last one.}
    Job:
      type: object
      description: store.md explains the fields.
      required: [id, state]
      properties:
        id: {type: string}
        state: {enum: [unknown, running, waiting, done, failed, cancelled, expired, dropped]}
        step: {type: string}
        task: {type: string}
        queue: {type: string}
        attempt: {type: integer}
        node: {type: string}
        args: {type: string, description: "The arguments as JSON text, cut off after 4 KiB."}
        progress: {type: object, required: [percent], properties: {percent: {type: number}, message: {type: string}}}
        result: {description: Any JSON value.}
        error: {type: object, required: [kind, message], properties: {kind: {type: string}, message: {type: string}, reason: {type: string}}}
        started: {type: string, format: date-time}
        updated: {type: string, format: date-time}
        due: {type: string, format: date-time}
        cancel_requested: {type: boolean}
        replacement_waits: {type: boolean, description: A job that was sent to replace this one starts when this one has ended.}
        failures:
          type: array
          description: The first failed attempt and the latest 10, oldest first. Lists leave them out.
          items:
            type: object
            required: [attempt, started, kind, message]
            properties:
              attempt: {type: integer}
              started: {type: string, format: date-time}
              seconds: {type: number}
              node: {type: string}
              kind: {type: string}
              message: {type: string}
              traceback: {type: string, description: "Kept for the latest attempt that has one, for each panic in Go, and for each attempt of a Celery or Dramatiq job."}
        steps:
          type: array
          description: The durable steps, oldest first. Only status and signal return them.
          items:
            type: object
            required: [name, kind, state, at]
            properties:
              name: {type: string}
              kind: {enum: [step, sleep, signal, member, retry]}
              state: {enum: [done, waiting, timed_out, failed, unread]}
              at: {type: string, format: date-time}
              due: {type: string, format: date-time}
              value: {description: "Any JSON value, left out above 4 KiB."}
        waits_for:
          type: array
          description: What a suspended job waits for. Only status and signal return it.
          items:
            type: object
            required: [name, kind]
            properties:
              name: {type: string}
              kind: {enum: [sleep, signal, gather, retry, limit, hold]}
    Canceled:
      type: object
      required: [cancelled]
      properties: {cancelled: {type: integer, minimum: 0}}
    Entry:
      type: object
      required: [seq, time, level, msg, attrs]
      properties:
        seq: {type: integer, minimum: 1, description: Counts from 1 at each start of the instance and leaves none out.}
        time: {type: string, format: date-time}
        level: {type: string, description: "DEBUG, INFO, WARN or ERROR."}
        msg: {type: string}
        attrs: {type: object, additionalProperties: {type: [string, number, boolean]}, description: A name in a group is group.name. No text is longer than 16 KiB.}
    Node:
      type: object
      required: [id, kind, state, children]
      properties:
        id: {type: string, description: "Unique in the tree, as router:mail or mail/3. With several processes the number of the copy is behind it: mail/3@2."}
        kind: {enum: [root, sup, broker, router, pool, worker, slot, control, copy, outbox]}
        state: {type: string, description: control-api.md lists the words and their health. More may come.}
        detail: {type: string, description: "For people: the strategy of a supervisor, the address of the broker. Its wording may change."}
        parked: {type: boolean, description: The supervisor has exceeded its restart limit and stopped its children.}
        workers: {$ref: "#/components/schemas/Workers"}
        address: {type: string, description: "The address of the broker, while it is connected."}
        blocked: {type: string, description: The broker's reason for blocking publishers.}
        tls_failed: {type: boolean, description: The instance cannot connect to the broker because of a certificate or the TLS settings.}
        held_by: {enum: [operator, fleet, parked, no_workers], description: "Why a router must not consume: its pool is paused on this instance, paused on all instances, parked, or has no worker up yet."}
        stops_first: {type: boolean, description: "The slot's process exits before its replacement starts (reload.surge is 0)."}
        oneshot: {type: boolean, description: "The worker starts a new process for each job."}
        crash_signal: {type: string, description: "For a router, the signal that caused the last crash of a worker process of its pool, such as SIGKILL. Absent if magne-actors sent it, or the process is known to have run out of memory."}
        fleet_pause: {type: string, description: "Who paused the pool on all instances, until when and why."}
        queued: {type: integer, description: "Jobs that wait for a worker in this process, without the broker's queue."}
        running: {type: integer, description: Jobs that run now.}
        in_flight: {type: integer, description: Deliveries taken and not settled. The watermarks limit it.}
        peak: {type: integer, description: The largest in_flight since the router started.}
        high: {type: integer, description: High watermark.}
        low: {type: integer, description: Low watermark.}
        paused: {type: boolean, description: in_flight has reached high and is not yet down to low.}
        pauses: {type: integer, description: How often that has happened.}
        settled: {type: integer, description: Deliveries that the router has settled since it started.}
        dead_lettered: {type: integer, description: Settled deliveries and undelivered child jobs that became dead letters.}
        abandoned: {type: integer, description: Tasks that were given up after their timeout and still run.}
        mailbox: {type: integer, description: Messages that wait for the actor.}
        mailbox_fill: {type: integer, description: "Jobs assigned to a worker, waiting or running."}
        mailbox_size: {type: integer, description: "The most jobs that the router assigns to a worker at a time. For a worker process it is 0 until the process is ready, and grows while jobs are short."}
        shares: {type: string, description: "For a worker without a process of its own, the id of the supervisor of the shared processes."}
        scaling: {type: boolean, description: "This worker is being added or removed. That counts as healthy."}
        handled: {type: integer, description: Messages that the actor has handled.}
        busy_since: {type: string, format: date-time, description: When the message came that the actor handles now.}
        failures: {type: integer, description: How often it ended with an error.}
        restarts: {type: integer, description: "How often it was restarted, including local_restarts."}
        local_restarts: {type: integer, description: "Crashes that needed no restart by its supervisor: panics in jobs, and processes that were replaced."}
        since: {type: string, format: date-time, description: "When it last started. Of a slot, when its process did."}
        backoff_until: {type: string, format: date-time, description: "In the state backoff, when it is started again. Of a parked pool that retries, the time of its next or current retry."}
        last_error: {type: string, description: "Why it last failed, in one line."}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}}
        stack: {type: string, description: Of the panic in last_error. Only of the one node that is asked for.}
        pid: {type: integer}
        window: {$ref: "#/components/schemas/Window"}
        queue: {$ref: "#/components/schemas/Queue"}
        consumer: {$ref: "#/components/schemas/Consumer"}
        quarantine: {$ref: "#/components/schemas/Quarantine"}
        throttle: {$ref: "#/components/schemas/Throttle"}
        backlog: {type: object, additionalProperties: {type: integer}, description: "Jobs of all instances that wait in the job store, by the name of their limit."}
        holds: {type: array, items: {$ref: "#/components/schemas/Holds"}, description: "For a router, the held keys of its throttles."}
        policies: {type: array, items: {$ref: "#/components/schemas/Setting"}, description: "For a router, the effective policies of its tasks. Only of the one node that is asked for."}
        spool: {$ref: "#/components/schemas/Spool"}
        outbox: {$ref: "#/components/schemas/Outbox"}
        task: {type: string, description: Id of the oldest task that the process of a slot runs.}
        task_name: {type: string, description: The name of that task.}
        progress: {type: string, description: "What that task has reported, such as 40% page 2 of 5."}
        task_since: {type: string, format: date-time, description: When that task began.}
        processes: {type: integer, description: "How many processes the slot has, including those that are starting or draining."}
        overdue: {$ref: "#/components/schemas/Overdue"}
        rss_bytes: {type: integer, description: "Of all processes of a slot, and of the root."}
        cpu_percent: {type: number, description: 'Of the same; 100 is one CPU.'}
        tasks_done: {type: integer, description: By all processes of the slot.}
        tasks_failed: {type: integer, description: By all processes of the slot.}
        generation: {type: integer, description: How many processes the slot has had.}
        log_dropped: {type: integer, description: Log lines and frames of the present process that were left out because they were over logs.rate.}
        step: {type: string, description: The last step of its start that the process told.}
        last_exit: {type: string, description: How the process before this one ended.}
        last_exit_why: {type: string, description: "The cause of that exit, as why in ProcessExit. Absent if the exit was requested."}
        exits: {type: array, description: The newest first. Only of the one node that is asked for., items: {$ref: "#/components/schemas/ProcessExit"}}
        children: {type: array, items: {$ref: "#/components/schemas/Node"}, description: In start order; empty for a leaf.}
    Overdue:
      type: object
      description: The jobs of a slot that keep running after their hard timeout or cancellation.
      required: [count, task, task_name, since]
      properties:
        count: {type: integer}
        task: {type: string, description: Id of the job that has been overdue the longest.}
        task_name: {type: string, description: The name of its task.}
        since: {type: string, format: date-time, description: When it became overdue.}
    Setting:
      type: object
      description: One effective setting of a task's policy.
      required: [task, key, value, from]
      properties:
        task: {type: string, description: "The name of the task, or * for the pool's retry policy."}
        key: {type: string, description: Such as retry.max_attempts or rate_limit.}
        value: {type: string}
        from: {type: string, description: "Where it is set: pool, code, configuration, or fleet for another instance's definition."}
    Workers:
      type: object
      description: The number of workers of a pool.
      required: [up, size]
      properties:
        up: {type: integer}
        size: {type: integer, description: How many it should have now.}
        min: {type: integer, description: "With autoscaling, the smallest size."}
        max: {type: integer, description: "With autoscaling, the largest size."}
    Queue:
      type: object
      description: The queued jobs of a router, which are the sum of messages and prefetched.
      required: [name, prefetched]
      properties:
        name: {type: string}
        dead: {type: string, description: "The name of its dead-letter queue."}
        messages: {type: integer, description: "Ready on the broker, for all consumers of the queue. Absent if unknown."}
        prefetched: {type: integer, description: "The router's queued, without the jobs that are also in its backlog."}
    Consumer:
      type: object
      description: Of a router. The state of its consumer and the evidence for it.
      required: [state, since]
      properties:
        state: {enum: [connecting, consuming, paused, suspended, blocked, cancelled, channel_closed, failed, draining]}
        since: {type: string, format: date-time}
        tag: {type: string, description: By which the broker's tools know it.}
        last_delivery: {type: string, format: date-time}
        last_probe: {type: string, format: date-time, description: When the broker was last asked what waits.}
        probe: {type: string, description: What it has answered.}
        starved: {type: boolean, description: "Messages wait, there is room, and none comes."}
        unready: {type: string, description: "Why the instance is not ready, by this pool: the text of /readyz."}
        old: {type: integer, description: Deliveries that have been unsettled for half of the broker's ack timeout.}
        oldest_delivery: {type: string, format: date-time}
        isolated: {type: integer, description: Consumers that are kept apart for such deliveries.}
        cause: {type: string, description: Why it is not consuming.}
        fault: {enum: [connection_lost, unreachable, blackholed, auth_failed, vhost_gone, consumer_cancelled, unknown_tag, ack_timeout, topology, forbidden, channel_closed, store]}
        code: {type: integer, description: AMQP's reply code.}
        next_try: {type: string, format: date-time}
        tries: {type: integer, description: That failed since it was consuming.}
    Holds:
      type: object
      description: The keys of a throttle for which no job starts.
      required: [throttle, count, first_end]
      properties:
        throttle: {type: string}
        rate_limited: {type: boolean, description: A task has ended with RateLimited. Otherwise an application or an operator holds the keys.}
        count: {type: integer}
        first_end: {type: string, format: date-time, description: When the first of these holds ends.}
        keys: {type: array, items: {type: string}, description: "Up to three of the keys. Absent with control.web.bodies: false."}
    Throttle:
      type: object
      description: Of a router. A limit over all instances, as its pool sees it.
      required: [name, burst_parts, running_parts, waiting]
      properties:
        name: {type: string}
        rate: {type: number, description: Starts a second.}
        burst: {type: integer, description: Starts at once.}
        running: {type: integer, description: Tasks at once.}
        per: {type: string, description: The limit holds for each value of this key.}
        burst_parts: {type: integer, description: "The pool's share of burst; with per, of all keys together."}
        running_parts: {type: integer, description: The same of running.}
        waiting: {type: integer, description: Tasks that it holds back although a worker is free.}
        problem: {type: string, description: Why it lets less begin than the limit allows.}
        next_start: {type: string, format: date-time, description: The earliest time at which the rate limit lets a waiting task start. Absent if none waits or the time is not known.}
    Quarantine:
      type: object
      description: Of a router or a slot. Suspects are tasks under which a worker process has died. They run in smaller and smaller groups, and finally alone.
      properties:
        waiting: {type: integer, description: "Of a router: suspects that wait to run."}
        running: {type: integer, description: "Of a router: processes that run suspects."}
        kept: {type: boolean, description: "Of a slot: it gets no other jobs."}
        lost: {type: integer, description: "Of a slot: it runs a suspect, under which as many processes have died; absent while it ends what it has first."}
        since: {type: string, format: date-time, description: "Of lost."}
        group: {type: integer, description: "Of a slot: the most suspects that it runs together; absent if it runs one alone."}
    Spool:
      type: object
      description: Of the broker. What waits on the disk for a broker that takes nothing.
      required: [messages, bytes, max_bytes, published]
      properties:
        messages: {type: integer, description: That the broker has not confirmed yet.}
        held: {type: integer, description: "Of them, whose delivery is not settled, or whose confirm may still come."}
        retrying: {type: integer, description: "Of them, that the broker has refused or returned."}
        oldest: {type: string, format: date-time}
        bytes: {type: integer, description: "On the disk, of all processes that share the spool."}
        max_bytes: {type: integer}
        published: {type: integer, description: Since the start.}
        refused: {type: integer, description: "For which there was no room, since the start."}
        damaged_bytes: {type: integer}
        last_error: {type: string}
    Outbox:
      type: object
      description: The table of a transactional outbox, on the node of its relay.
      required: [name, published, readable, rows, failed]
      properties:
        name: {type: string}
        published: {type: integer, description: Rows that this relay has published since it started.}
        readable: {type: boolean, description: "False while the database cannot be used; rows and failed are then 0."}
        rows: {type: integer}
        failed: {type: integer, description: Rows that have an error.}
        oldest: {type: string, format: date-time, description: When the oldest row was inserted.}
    ProcessExit:
      type: object
      required: [time, text, code, user_ns, system_ns]
      properties:
        time: {type: string, format: date-time}
        pid: {type: integer}
        text: {type: string}
        why: {type: string, description: Absent if the end was asked for.}
        error: {type: string}
        code: {type: integer, description: -1 if a signal ended it.}
        signal: {type: string}
        core: {type: boolean}
        swept: {type: integer, description: Processes that it left behind and that were killed.}
        task: {type: string}
        task_ns: {type: integer}
        step: {type: string}
        wchan: {type: string, description: Where in the kernel it hung.}
        max_rss_bytes: {type: integer}
        user_ns: {type: integer}
        system_ns: {type: integer}
        log: {type: array, items: {type: string}}
    Window:
      type: object
      required: [restarts, intensity, period_ns]
      properties:
        restarts: {type: integer, description: Within the last period_ns.}
        intensity: {type: integer, description: With more restarts than this the supervisor gives up.}
        period_ns: {type: integer}
    Status:
      type: object
      required: [version, pid, health, nodes, in_flight, running, settled, restarts, problems]
      properties:
        version: {type: string}
        pid: {type: integer}
        since: {type: string, format: date-time, description: When the instance started.}
        health: {enum: [healthy, degraded, failed], description: Of the worst node.}
        nodes: {type: integer, description: How many the tree has.}
        config: {type: string, description: The absolute path of the instance's configuration file. Absent if it has none.}
        dir: {type: string, description: The instance's working directory.}
        program: {type: boolean, description: "It was started with `run PROGRAM`, so a reload loads that program again."}
        stopping: {type: boolean, description: The shutdown has begun.}
        in_flight: {type: integer, description: Sum over the pools.}
        running: {type: integer, description: Sum over the workers.}
        settled: {type: integer, description: Sum over the pools.}
        dead_lettered: {type: integer, description: Settled deliveries and undelivered child jobs that became dead letters.}
        restarts: {type: integer, description: Sum over the nodes.}
        store_requests:
          type: object
          description: The part of these sums that counts requests to the job store, not jobs. Absent if there were none.
          required: [in_flight, running, settled]
          properties:
            in_flight: {type: integer}
            running: {type: integer}
            settled: {type: integer}
            dead_lettered: {type: integer}
        pools: {type: array, items: {$ref: "#/components/schemas/PoolWork"}}
        warnings: {type: array, items: {$ref: "#/components/schemas/Warning"}, description: They do not change health.}
        problems: {type: array, items: {$ref: "#/components/schemas/Unhealthy"}, description: All nodes that are not healthy.}
        suspended: {type: array, description: Routers that take nothing because somebody wants it so., items: {$ref: "#/components/schemas/Unhealthy"}}
    Unhealthy:
      type: object
      required: [id, kind, state]
      properties:
        id: {type: string}
        kind: {type: string}
        state: {type: string}
        last_error: {type: string}
        held_by: {type: string, description: "For a suspended router, as in Node."}
    Event:
      type: object
      required: [seq, time, type, id, generation]
      properties:
        seq: {type: integer, minimum: 1, description: Counts from 1 at each start of the instance and leaves none out.}
        time: {type: string, format: date-time}
        type: {type: string, description: control-api.md lists the words. More may come.}
        id: {type: string, description: Of the node.}
        generation: {type: integer, description: "Of its incarnation, from 1; 0 where there is none."}
        reason: {enum: [normal, shutdown, abnormal], description: How it ended.}
        error: {type: string, description: "Why, in one line."}
        delay_ns: {type: integer, description: "Of backoff, how long."}
    Fleet:
      type: object
      required: [leader, instances, schedules, throttles, pauses, cancelled]
      properties:
        self: {type: string, description: Id of the instance that answers.}
        problem: {type: string, description: Why it is not in touch with a leader. The rest is old then.}
        leader: {type: string, description: Its name.}
        since: {type: string, format: date-time, description: Since when it leads.}
        instances: {type: array, items: {$ref: "#/components/schemas/Instance"}}
        schedules: {type: array, items: {$ref: "#/components/schemas/Schedule"}}
        throttles: {type: array, items: {$ref: "#/components/schemas/FleetThrottle"}}
        pauses: {type: object, description: By queue., additionalProperties: {$ref: "#/components/schemas/Pause"}}
        cancelled: {type: integer, description: Tasks that will not run if they come.}
    FleetThrottle:
      type: object
      required: [name, text, versions, parts]
      properties:
        name: {type: string}
        rate: {type: number, description: Starts a second.}
        burst: {type: integer}
        running: {type: integer}
        per: {type: string}
        text: {type: string, description: The limit for people.}
        versions: {type: integer, description: "Above 1: the instances differ about it."}
        defined_by: {type: string, description: "While the instances differ about it: those whose definition is in force."}
        overruled: {type: string, description: "While the instances differ about it: those that have another definition."}
        parts: {type: array, items: {$ref: "#/components/schemas/Parts"}}
    Parts:
      type: object
      description: What one pool of one instance may use of a throttle; with per, of all keys together.
      required: [id, name, pool, burst, running]
      properties:
        id: {type: string, description: Of the instance.}
        name: {type: string, description: Of the instance.}
        pool: {type: string}
        burst: {type: integer}
        running: {type: integer}
    Instance:
      type: object
      required: [id, name, pid, leads, joined]
      properties:
        id: {type: string}
        name: {type: string}
        pid: {type: integer}
        version: {type: string}
        roles: {type: string, description: "The duties that it can take on, separated by spaces, such as running the beat of a Celery application."}
        leads: {type: boolean}
        joined: {type: string, format: date-time}
        silent: {type: string, format: date-time, description: "Since when the leader has not heard of it, if that is over 10 s."}
        has_store: {type: boolean, description: It has a job store.}
    SchedulePage:
      type: object
      required: [schedules]
      properties:
        schedules: {type: array, items: {$ref: "#/components/schemas/Schedule"}}
        next: {type: string, description: The parameter after for the next page; absent on the last one.}
    Schedule:
      type: object
      required: [name, state, task, queue, when, versions]
      properties:
        name: {type: string}
        state: {type: string, enum: [active, paused, failing, orphaned, disabled]}
        task: {type: string}
        queue: {type: string}
        when: {type: string, description: The times in words.}
        cron: {type: string}
        timezone: {type: string}
        every_seconds: {type: integer}
        jitter_seconds: {type: integer}
        last: {type: string, format: date-time}
        triggered: {type: string, format: date-time, description: When an operator last sent its job.}
        next: {type: string, format: date-time}
        error: {type: string, description: Why its job cannot be sent.}
        pause: {$ref: "#/components/schemas/Pause"}
        versions: {type: integer, description: How many different definitions of it the instances have.}
        defined_by: {type: string, description: "While the instances differ about it: those whose definition is in force."}
        overruled: {type: string, description: "While the instances differ about it: those that have another definition."}
        codec: {type: string, description: The format of its messages.}
        stored: {type: boolean, description: "An application has defined it at run time, in the job store."}
        missed: {type: string, format: date-time, description: The first run that was dropped since the last one was sent.}
        unknown_task: {type: string, description: Which pool lacks its task.}
    Pause:
      type: object
      required: [by, since]
      properties:
        by: {type: string, description: A user of the broker.}
        web_ui: {type: boolean, description: "It was made in the web UI, so that user is the instance's."}
        reason: {type: string}
        since: {type: string, format: date-time}
        until: {type: string, format: date-time}
    Task:
      type: object
      required: [id, task, pool, worker, attempt, since, abandoned, lost, alone]
      properties:
        id: {type: string, description: "Of the message, or like mail#17 when the publisher gave none."}
        task: {type: string, description: Its name.}
        pool: {type: string}
        worker: {type: string, description: Id of a node.}
        attempt: {type: integer, minimum: 1}
        since: {type: string, format: date-time, description: When it began.}
        abandoned: {type: boolean, description: It has outlived its timeout and is not waited for.}
        lost: {type: integer, minimum: 0, description: Worker processes that have died under it before.}
        alone: {type: boolean, description: Its worker therefore runs nothing else.}
