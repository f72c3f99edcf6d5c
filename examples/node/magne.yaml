version: 1
pools:
  digests:
    queue: digests
    codec: json
    mode: process
    workers: 2                            # processes
    concurrency: 10                       # concurrent tasks per process
    timeout: {soft: 25s, hard: 30s}
    process:
      command: [node, worker.js]
      cwd: examples/node                  # relative to where magne-actors is started
      env_inherit: [PATH, HOME, LANG, TZ] # the variables that worker.js inherits; add your own
