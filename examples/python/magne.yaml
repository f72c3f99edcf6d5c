version: 1
pools:
  files:
    queue: files
    codec: json
    mode: process
    size: {min: 1, max: 4}                # number of processes; grows when messages wait
    timeout: {soft: 25s, hard: 30s}       # soft raises Cancelled in the task; hard kills the process
    watchdog: 10s                         # a busy worker that is silent this long counts as hung
    recycle: {max_tasks: 1000, max_rss: 300MiB}
    process:
      command: [python3, -u, worker.py]
      cwd: examples/python                # relative to where magne-actors is started
      env: {PYTHONPATH: ../../sdk/python} # not needed once the package is installed
      env_inherit: ["*"] # pass the whole environment to the workers
