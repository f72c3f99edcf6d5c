version: 1
broker: {url: "${BENCH_URL}"}
pools:
  work:
    queue: ${BENCH_QUEUE}
    store: ${RECORDS}
    mode: oneshot
    workers: 4
    process: {command: ["${BENCH_TASK}"], env_inherit: ["*"]}
