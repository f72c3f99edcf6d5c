version: 1
pools:
  shop:
    mode: process
    workers: 1
    process:
      command: [python3, worker.py]
      env_inherit: ["*"] # pass the whole environment to the workers
      env: {PYTHONPATH: ../../../sdk/python} # not needed if the package is installed
