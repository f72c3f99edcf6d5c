version: 1
pools:
  digests:
    queue: digests
    codec: json
    mode: process
    workers: 2                            # processes
    timeout: {soft: 25s, hard: 30s}
    process:
      command: [node, worker.js]
      cwd: examples/node                  # relative to where magne-actors is started
      env_inherit: ["*"] # pass the whole environment to the workers
