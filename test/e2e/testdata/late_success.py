"""A task of Celery or Dramatiq that finishes although it is told to stop. As a program, it sends one job."""

import os
import time

NOTES = os.environ["NOTES"]


def copy():
    with open(NOTES, "a") as notes:
        notes.write("run\n")
    try:
        while not os.path.exists(NOTES + ".go"):
            time.sleep(0.02)
    except BaseException:
        pass


if os.environ["FRAMEWORK"] == "celery":
    import celery

    os.environ.pop("CELERY_BROKER_URL", None)
    app = celery.Celery(broker=os.environ["APP_BROKER"])
    send = app.task(name="copy", queue="default", acks_late=True)(copy).delay
else:
    import dramatiq
    from dramatiq.brokers.rabbitmq import RabbitmqBroker

    dramatiq.set_broker(RabbitmqBroker(url=os.environ["APP_BROKER"]))
    send = dramatiq.actor(copy).send

if __name__ == "__main__":
    send()
