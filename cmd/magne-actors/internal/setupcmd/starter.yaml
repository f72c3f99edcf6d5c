# Start this file with `magne-actors run`, and send a job from another terminal:
#   magne-actors publish --wait hello world
# If you already have a Python or Node.js worker, each of its queues needs one line:
#   work: {program: "tasks:worker", workers: 2}
# `magne-actors init -` shows every key, and `magne-actors check` validates them.
version: 1
# store: {url: postgres://user@host/database} # needed with a broker's URL
pools:
  hello:                    # consumes the queue with the same name
    mode: process
    workers: 2              # processes; the example runs 10 jobs in each
    process:
      command: [magne-actors, worker, example] # or [node, worker.js], and so on
      env_inherit: ["*"]    # pass the whole environment to the workers
    watermarks:
      high: 200             # stop taking jobs when the pool holds this many
      low: 100              # take jobs again at this many
    intensity: 5            # the restart limit: after more restarts than this
    period: 60s             # in this time, the pool stops until a worker starts
    start_timeout: 2m       # how long a worker may take to load
    store: true             # keep the status and the result of each job
    unknown_task_wait: 1h   # a job of a new task waits for its deployment
    retry: {max_attempts: 20, max: 4h, delay: durable} # retry for about a day
