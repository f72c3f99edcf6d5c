version: 1
pools:
  fast: {program: "tasks:worker", workers: 2}
  slow: {program: "tasks:worker", workers: 1, concurrency: 1}
