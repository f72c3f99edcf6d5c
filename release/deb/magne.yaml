# The configuration of the service magne-actors. `magne-actors init -` shows every key.
# Every user can read this file, so keep passwords in files of their own ("file:PATH").
#
#   magne-actors check -c /etc/magne-actors/magne.yaml
#   systemctl enable --now magne-actors
version: 1
# broker: {embedded: {local_users: [www-data]}}        # the users whose applications send jobs
# broker: {url: "amqp://guest:guest@127.0.0.1:5672/"}   # RabbitMQ instead of the embedded broker
control:
  socket: /run/magne-actors/magne.sock   # where the service listens, so that `magne-actors status -c` finds it
pools:
  work:                      # replace this example with your own pools
    tasks:
      hello: {builtin: echo}
