version: 1
# broker: {url: "amqp://guest:guest@127.0.0.1:5672/"}   # RabbitMQ in place of the embedded broker
pools:
  work:
    queue: work
    codec: json
    workers: 2
    slots: 50                            # concurrent tasks per worker
    watermarks: {high: 100, low: 50}     # stop consuming at 100 unsettled jobs, resume at 50
    timeout: 20s
    tasks:
      hello: {builtin: echo}
      nap: {builtin: sleep}
      notify: {http: {url: "http://127.0.0.1:8080/hooks/{task}"}}
