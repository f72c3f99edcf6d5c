version: 1
pools:
  fast: {program: worker.ts, workers: 2}
  slow: {program: worker.ts, workers: 1, concurrency: 1}
