# Configuration for magne-actors. `magne-actors init -` shows every key.
# `magne-actors check` validates this file.
version: 1
pools:
  work:                                   # consumes the queue with the same name
    mode: process
    workers: 2                            # the number of worker processes
    timeout: {hard: 30s}                  # the process is killed if a task takes longer
    process:
      command: [sh, worker.sh]
      env_inherit: ["*"] # pass the whole environment to the workers
