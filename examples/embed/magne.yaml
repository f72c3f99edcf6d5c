# The broker and the pool's size. The handlers are in main.go.
version: 1
broker:
  url: ${AMQP_URL:-amqp://guest:guest@127.0.0.1:5672/}
pools:
  resize:
    codec: json
    workers: 4
    slots: 2
    timeout: 20s
    retry: {max_attempts: 3, initial: 500ms, max_snoozes: 2}
