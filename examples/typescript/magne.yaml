version: 1
store: {} # an SQLite file beside the embedded broker's data
pools:
  exports:
    store: true
    mode: process
    workers: 1
    timeout: {soft: 25s, hard: 30s}
    process:
      command: [npx, tsx, worker.ts]
      env_inherit: ["*"] # pass the whole environment to the workers
