# What magne-actors runs here. `magne-actors init -` shows every key, `magne-actors check` finds mistakes.
version: 1
pools:
  work:                                   # tasks come from the queue of this name
    mode: process
    workers: 2                            # processes
    timeout: {soft: 25s, hard: 30s}       # the task gets Cancelled, then the process a KILL
    process:
      command: [python3, -u, worker.py]
      env_inherit: [PATH, HOME, LANG, TZ] # the variables that worker.py sees; name yours
