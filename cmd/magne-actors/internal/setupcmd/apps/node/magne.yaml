# What magne-actors runs here. `magne-actors init -` shows every key, `magne-actors check` finds mistakes.
version: 1
pools:
  work:                                   # tasks come from the queue of this name
    mode: process
    workers: 2                            # processes
    concurrency: 10                       # tasks that each of them runs at once, as in worker.js
    timeout: {soft: 25s, hard: 30s}       # the task's signal is aborted, then the process gets a KILL
    process:
      command: [node, worker.js]
      env_inherit: [PATH, HOME, LANG, TZ] # the variables that worker.js sees; name yours
