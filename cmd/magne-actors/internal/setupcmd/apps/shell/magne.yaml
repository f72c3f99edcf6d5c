# What magne-actors runs here. `magne-actors init -` shows every key, `magne-actors check` finds mistakes.
version: 1
pools:
  work:                                   # tasks come from the queue of this name
    mode: process
    workers: 2                            # processes
    timeout: {hard: 30s}                  # then the process gets a KILL
    process:
      command: [sh, worker.sh]
      env_inherit: [PATH, HOME, LANG, TZ] # the variables that worker.sh sees; name yours
