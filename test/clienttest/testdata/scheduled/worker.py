import sys

from magne_actors import Worker

worker = Worker()


@worker.task
def report(kind: str) -> None:
    print(f"a {kind} report")


worker.schedule(report, every=1, args=["brief"])
worker.schedule(
    "report", name="nightly", cron=sys.argv[1], timezone="Europe/Berlin", jitter=30, missed="skip", args=["full"]
)
worker.schedule(
    report, name="off", every="1d12h", expires="10m", headers={"tenant": "acme"}, enabled=False, args=["off"]
)
worker.run()
