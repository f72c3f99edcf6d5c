version: 1
store: {} # job records, for status and results
pools:
  exports:
    store: true
    mode: process
    workers: 1
    process:
      command: [python3, -m, magne_actors, "tasks:worker"]
      env_inherit: ["*"] # pass the whole environment to the workers
