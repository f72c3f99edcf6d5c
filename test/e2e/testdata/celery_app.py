"""A Celery application. As a program, it inspects and controls its worker."""

import collections
import json
import os
import time

from celery import Celery
from celery.exceptions import TaskRevokedError

app = Celery("celery_app", broker=os.environ["AMQP_URL"], backend="rpc://")
app.conf.worker_send_task_events = True
app.conf.event_queue_ttl = 600  # main reads the events last, and by default they expire after 5 s


@app.task(name="nap", track_started=True)
def nap(seconds):
    end = time.monotonic() + seconds
    while time.monotonic() < end:  # a long sleep could delay the signal handler
        time.sleep(0.05)


def outcome(result):
    try:
        return result.get(timeout=60)
    except TaskRevokedError as e:
        return str(e)


def until(look):
    while not look():
        time.sleep(0.05)


def unknown_to_flower(inspect, node):
    """Return the fields that Flower's worker page needs and that the replies lack."""
    said = {
        name: getattr(inspect, name)()[node]
        for name in ("stats", "active_queues", "registered", "scheduled", "active", "reserved", "conf")
    }
    wanted = [
        (said["stats"], "pool pid prefetch_count broker total rusage"),
        (
            said["active_queues"][0],
            "name exclusive exchange durable routing_key no_ack alias queue_arguments binding_arguments auto_delete",
        ),
        (said["active"][0], "name id acknowledged worker_pid args kwargs"),
        (said["registered"], "nap"),
        (said["conf"], "result_backend"),
    ]
    return [key for answer, keys in wanted for key in keys.split() if key not in answer]


def main():
    inspect = app.control.inspect(timeout=10, limit=1)
    with app.connection() as connection:
        seen, state = [], app.events.State()  # from which Flower makes its lists
        of_task = collections.defaultdict(list)

        def see(event):
            state.event(event)
            seen.append(event["type"])
            of_task[event.get("uuid")].append(event["type"])
            events.should_stop = seen.count("task-revoked") == 2 and "worker-heartbeat" in seen

        events = app.events.Receiver(connection, handlers={"*": see})
        events.queue(connection.default_channel).declare()
        running, waiting = nap.delay(3600), nap.delay(3600)
        until(lambda: running.state == "STARTED")
        waiting.revoke()
        ((node, active),) = inspect.active().items()
        found = {
            "ping": inspect.ping()[node],
            "active": [t["args"] for t in active],
            "missing": unknown_to_flower(inspect, node),
            "revoked": len(inspect.revoked()[node]),
        }
        running.revoke(terminate=True)
        found["outcomes"] = [outcome(running), outcome(waiting)]
        events.capture(timeout=60, wakeup=False)
        found["events"] = [of_task[running.id], of_task[waiting.id]]
        found["monitor"] = [list(state.workers) == [node], state.tasks[running.id].name, state.tasks[running.id].state]
    print(json.dumps(found))


if __name__ == "__main__":
    main()
