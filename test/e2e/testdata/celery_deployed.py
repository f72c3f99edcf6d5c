"""An application with what deployments add to Celery: a metrics port, bootsteps, a rate limit and a beat schedule."""

import os
import pathlib
import sys
import time
import urllib.request

import prometheus_client
from celery import Celery, bootsteps, signals

# With rpc://, a waiting client of Celery 5.6.3 reconnects every second, and loses a result that arrives meanwhile.
app = Celery("deployed", backend="file://" + os.path.dirname(os.environ["NOTES"]))
app.conf.update(worker_soft_shutdown_timeout=600, task_annotations={"limited": {"rate_limit": "1/h"}})
app.conf.beat_schedule = {
    "tick": {"task": "tick", "schedule": 0.2, "args": [os.environ.get("INSTANCE")], "options": {"queue": "ticks"}}
}
notes = pathlib.Path(os.environ["NOTES"])
ready = prometheus_client.Gauge("worker_is_ready", "Whether worker_ready has been sent.")
context = []


@signals.worker_init.connect
def serve_metrics(**_):
    prometheus_client.start_http_server(int(os.environ["METRICS_PORT"]), "127.0.0.1")


@signals.worker_ready.connect
def set_ready(sender, **_):
    ready.set(sender.pool.num_processes)


class LogContext(bootsteps.Step):
    """Connects a signal when it is created, as the step of django-structlog does."""

    def __init__(self, parent, **options):
        signals.task_prerun.connect(lambda task_id, **_: context.append(task_id), weak=False)


class Liveness(bootsteps.StartStopStep):
    requires = {"celery.worker.components:Timer"}

    def start(self, worker):
        self.entry = worker.timer.call_repeatedly(0.1, notes.with_name("alive").touch)

    def stop(self, worker):
        self.entry.cancel()
        notes.with_name("stopped").touch()


app.steps["worker"].update({LogContext, Liveness})


@app.task(name="probe", bind=True)
def probe(self):
    os.setpgrp()
    return os.getpid(), context == [self.request.id], sys.argv[0].endswith("celery") and "worker" in sys.argv


@app.task(name="limited")
def limited():
    with notes.open("a") as f:
        f.write("limited\n")


@app.task(name="finishing")
def finishing():
    notes.with_name("pid").write_text(f"{os.getpid()}\n")
    while not notes.with_name("go").exists():
        time.sleep(0.05)
    notes.with_name("finished").touch()


if __name__ == "__main__":
    for _ in range(20):
        limited.delay()
    pids, with_context, in_worker = zip(*(probe.delay().get(60) for _ in range(3)))
    print(len(set(pids)), "processes; bootstep:", all(with_context), "argv:", all(in_worker))
    print("limited tasks that have run:", len(notes.read_text().split()))
    url, wanted = f"http://127.0.0.1:{os.environ['METRICS_PORT']}", b"worker_is_ready 1.0"
    while wanted not in urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=60).read():
        time.sleep(0.05)
    print(wanted.decode())
    finishing.delay()
