"""An application whose settings say how its queues are declared. As a program it publishes to them."""

import itertools
import os
import time

from celery import Celery
from kombu import Exchange, Queue

app = Celery("celery_queues", backend="rpc://")
app.conf.task_default_queue = "work"
app.conf.task_queue_max_priority = 9
app.conf.task_queues = [Queue("work"), Queue("feeds", Exchange("feeds", type="topic"), routing_key="feed.#")]
turn = itertools.count()


@app.task(acks_late=True)
def take_turn(wait_for: str = "") -> int:
    while wait_for and not os.path.exists(wait_for):
        time.sleep(0.01)
    return next(turn)


if __name__ == "__main__":
    # All jobs must be in the queue before the first one ends.
    app.conf.broker_transport_options = {"confirm_publish": True}
    go = os.environ["NOTES"]
    first = take_turn.delay(go)
    low = [take_turn.apply_async(priority=1) for _ in range(3)]
    high = take_turn.apply_async(priority=9)
    open(go, "w").close()
    print(*(r.get(timeout=60) for r in [first, high, *low]))
    news = take_turn.apply_async(exchange="feeds", routing_key="feed.news")  # only the worker has bound the queue
    print("news", news.get(timeout=60) >= 0)
