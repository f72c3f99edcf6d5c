version: 1
store: {}
pools:
  orders:
    mode: process
    store: true
    workers: 2
    process:
      command: [python3, -m, magne_actors, "tasks:worker"]
      env_inherit: ["*"] # pass the whole environment to the workers
      env: {PYTHONPATH: ../../sdk/python} # not needed if the package is installed
