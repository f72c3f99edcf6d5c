# Configuration for magne-actors. `magne-actors init -` shows every key.
# `magne-actors check` validates this file.
version: 1
# `magne-actors ui` opens the web UI. The next line also serves it at http://127.0.0.1:9671/ui/.
#control: {web: {enabled: true}}
pools:
  work:                                   # consumes the queue with the same name
    mode: process
    workers: 2                            # the number of worker processes
    #timeout: {soft: 25s, hard: 30s}      # soft cancels the task; hard replaces the process
    store: true                           # keep the status and the result of each job
    retry: {max_attempts: 20, max: 4h, delay: durable} # retry for about a day
    process:
      command: [python3, -m, magne_actors, "tasks:worker"]
      env_inherit: ["*"] # pass the whole environment to the workers
