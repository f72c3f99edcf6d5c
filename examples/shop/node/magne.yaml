version: 1
pools:
  shop:
    mode: process
    workers: 1
    process:
      command: [node, worker.js]
      env_inherit: ["*"] # pass the whole environment to the workers
