version: 1
pools:
  numbers:
    queue: numbers
    codec: json
    mode: process
    workers: 2
    start_timeout: 2m                     # go run has to compile the worker first
    timeout: {soft: 25s, hard: 30s}
    process:
      # For trying it out. In production, run the compiled binary and omit transport.
      command: [go, run, ./examples/go-child]
      transport: stdio                    # go run does not pass on extra file descriptors
      env_inherit: ["*"] # pass the whole environment to the workers
