version: 1
outboxes:
  mysite: {url: "sqlite:db.sqlite3"}
pools:
  mail:
    mode: process
    workers: 1
    process:
      command: [python3, -m, magne_actors, --settings, mysite.settings, "mysite.jobs:worker"]
      env_inherit: ["*"] # pass the whole environment to the workers
