version: 1
pools:
  shop:
    mode: process
    workers: 1
    process:
      command: [node, worker.js]
