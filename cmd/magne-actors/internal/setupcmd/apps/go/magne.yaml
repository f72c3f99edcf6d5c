# What magne-actors runs here. `magne-actors init -` shows every key, `magne-actors check` finds mistakes.
version: 1
pools:
  work:                                   # tasks come from the queue of this name
    mode: process
    workers: 2                            # processes
    start_timeout: 5m                     # the first time it is downloaded and compiled
    timeout: {soft: 25s, hard: 30s}       # the context ends, then the process gets a KILL
    process:
      command: [go, run, -mod=mod, .]     # for a try; in production the program that go build makes, and no transport
      transport: stdio                    # go run passes on no other descriptors
      # The variables that the worker sees; name yours.
      env_inherit: [PATH, HOME, LANG, TZ, GOCACHE, GOFLAGS, GOMODCACHE, GOPATH, GOPRIVATE, GOPROXY]
