version: 1
pools:
  archives:
    queue: archives
    codec: json
    mode: process
    workers: 2
    timeout: {hard: 30s}                  # a shell task cannot be cancelled, so no soft timeout or watchdog
    process:
      command: [bash, worker.sh]          # any POSIX shell will do
      cwd: examples/shell                 # relative to where magne-actors is started
      env_inherit: ["*"] # pass the whole environment to the workers
