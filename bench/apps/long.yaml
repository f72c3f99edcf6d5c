version: 1
broker: {url: "${BENCH_URL}"}
pools:
  work:
    queue: ${BENCH_QUEUE}
    mode: process
    workers: ${WORKERS}
    process: {command: [python3, app_magne.py], env_inherit: ["*"]}
    concurrency: ${CONCURRENCY}
