# Configuration for magne-actors. `magne-actors init -` shows every key.
# `magne-actors check` validates this file.
version: 1
pools:
  work:                                   # consumes the queue with the same name
    mode: process
    workers: 2                            # the number of worker processes
    timeout: {soft: 25s, hard: 30s}       # soft raises Cancelled in the task; hard kills the process
    process:
      command: [python3, -u, worker.py]
      env_inherit: ["*"] # pass the whole environment to the workers
