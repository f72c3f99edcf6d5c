# magne's latency benchmark: 10,000 tasks that sleep 1, 3, 5 or 10 s, all concurrently.
version: 1
broker:
  url: ${AMQP_URL:-amqp://guest:guest@127.0.0.1:5672/}
control: {socket: ./magne.sock}
shutdown: 60s
pools:
  latency:
    queue: MAGNE_LATENCY_BENCH
    codec: magne
    mode: coroutine
    workers: 8
    slots: 1250
    watermarks: {high: 10000, low: 5000}
    timeout: 60s
    tasks:
      magne_latency_bench: {builtin: latency_bench}
