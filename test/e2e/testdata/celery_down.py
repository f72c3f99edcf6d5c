"""A Celery application whose downstream service is down. Run as a script, it sends five tasks."""

from celery import Celery

app = Celery("celery_down")


@app.task(name="charge", autoretry_for=(ConnectionError,), default_retry_delay=3600)
def charge():
    raise ConnectionError("the billing service refuses connections")


if __name__ == "__main__":
    for _ in range(5):
        charge.delay()
