version: 1
pools:
  reports:
    queue: reports
    codec: json
    mode: oneshot                         # a process for each task
    workers: 4                            # concurrent processes
    timeout: 30s                          # then SIGTERM, and SIGKILL 2 s later
    process:
      command: [sh, report.sh]
      cwd: examples/oneshot               # relative to where magne-actors is started
      env_inherit: ["*"] # pass the whole environment to the workers
