version: 1
shutdown: 12m                       # a stop lets the longest job finish
pools:
  work:
    program: tasks:worker
    workers: 2                      # one for each device
    process: {env: {DEVICES: "0,1"}}
    start_timeout: 5m               # longer than the slowest load
    reload: {surge: 0}              # the old model exits before the new one loads
    recycle: {max_rss: 12GiB}       # replace a process that leaks
    timeout: {soft: 10m, hard: 12m} # a cancelled call has 2 minutes to return
