"""The Dramatiq application of all sessions."""

import os
import signal
import sys
import threading
import time

from notes import HERE, PREFIX, SESSION, log_own_lines, note, noted, wait_at

if SESSION == "work":
    os.environ["dramatiq_dead_message_ttl"] = "2592000000"

import dramatiq  # noqa: E402
from dramatiq import middleware  # noqa: E402
from dramatiq.brokers.rabbitmq import RabbitmqBroker  # noqa: E402

RELEASE = 2 if os.path.exists(f"{HERE}/gate-release") else 1


class OwnDeadLetters(RabbitmqBroker):
    """Sends dead letters to an exchange with a queue of alerts. Only the first queue has its .XQ bound to it."""

    def _build_queue_arguments(self, queue_name):
        return {"x-dead-letter-exchange": f"{queue_name}.dead"}

    def _declare_xq_queue(self, queue_name):
        self.channel.exchange_declare(f"{queue_name}.dead", "fanout", durable=True)
        self.channel.queue_declare(f"{queue_name}.XQ", durable=True, arguments={"x-queue-type": "quorum"})
        self.channel.queue_declare(f"{queue_name}.alerts", durable=True)
        for end in (".alerts", ".XQ") if queue_name == PREFIX else (".alerts",):
            self.channel.queue_bind(queue_name + end, f"{queue_name}.dead")


class Hooks(middleware.Middleware):
    def after_ack(self, broker, message):
        if message.actor_name.startswith("publishing"):
            note(f"ended {message.args[0]}")

    after_nack = after_ack

    def after_process_boot(self, broker):
        if SESSION == "work":
            actor(actor_name="booted", queue_name=f"{PREFIX}.boot")(lambda: note("booted"))

    def after_worker_boot(self, broker, worker):
        Hooks.worker = worker

    def after_worker_shutdown(self, broker, worker):
        if SESSION == "encoder":
            time.sleep(8)  # longer than other worker programs get to exit
            note("after_worker_shutdown")


def recorder(hook):
    return lambda self, broker, message, *_, **__: note(f"hook {message.actor_name} {hook}")


NAMES = [f"{when}_{what}" for when in ("before", "after") for what in ("process_message", "ack", "nack")] + [
    "after_skip_message"
]
Recorder = type("Recorder", (middleware.Middleware,), {name: recorder(name) for name in NAMES})

usual = (
    middleware.AgeLimit,
    middleware.TimeLimit,
    middleware.ShutdownNotifications,
    middleware.Callbacks,
    middleware.Pipelines,
    middleware.Retries,
)
kind = OwnDeadLetters if SESSION == "topology" else RabbitmqBroker
broker = kind(
    url=os.environ["BROKER"],
    middleware=[each() for each in (*usual, Hooks, Recorder)],
    max_priority={"work": 5, "delays": 10}.get(SESSION),
)
if SESSION == "encoder":
    dramatiq.set_encoder(dramatiq.PickleEncoder())
dramatiq.set_broker(broker)


def actor(**options):
    return dramatiq.actor(**{"queue_name": PREFIX, "min_backoff": 10, "max_backoff": 20, **options})


@actor()
def say(text, *_):
    note(text)


@actor(max_retries=2)
def fails(name):
    note(f"began {name}")
    raise ValueError("no")


if SESSION in ("topology", "scaling"):
    fails_elsewhere = actor(actor_name="fails_elsewhere", queue_name=f"{PREFIX}.second", max_retries=0)(fails.fn)

    @actor(queue_name=f"{PREFIX}.second")
    def sleeps():
        time.sleep(0.3)
        note("slept")


@actor()
def backlog():
    note("backlog")
    time.sleep(0.1)


@actor(throws=LookupError)
def expects():
    note("began expects")
    raise KeyError("expected")


@actor(max_age=1)
def expires():
    note("began expires")


@actor()
def logs_itself():
    log_own_lines(sys.stdout)


@actor()
def release():
    note(f"release {RELEASE}")


@actor()
def asks_for_new_processes():
    os.kill(os.getppid(), signal.SIGHUP)  # as a middleware does that limits the tasks of a process


if RELEASE == 2:
    actor(actor_name="added", queue_name=f"{PREFIX}.added")(say.fn)


@actor()
def pauses():
    def pause():
        Hooks.worker.pause()
        note("paused")
        wait_at("resume")
        Hooks.worker.resume()

    threading.Thread(target=pause).start()


@actor(notify_shutdown=True, max_retries=0)
def polite(gate):
    try:
        note("began polite")
        wait_at(gate)
        note("polite finished")
    except middleware.Shutdown:
        note("polite interrupted")


@actor()
def dies():
    note("began dies")
    if len(noted("began dies")) == 1:
        os.kill(os.getpid(), signal.SIGKILL)


@actor()
def called_back(message, result):
    note(f"followed {message['args'][0]}")


@actor()
def publishing(name, how, gate):
    """Wait at the gate, and then publish in the given way."""
    if how == "retry" and len(noted(f"began {name}")) == 2:
        return note(f"followed {name}")
    if how:
        say.send("connected")  # opens the connection
    note(f"began {name}")
    wait_at(gate)
    if how == "retry":
        raise ValueError("try again")
    if how == "child":
        say.send(f"followed {name}")


publishing_once = actor(actor_name="publishing_once", max_retries=0)(publishing.fn)
