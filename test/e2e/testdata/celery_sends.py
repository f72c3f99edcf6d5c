"""A Celery application whose tasks send. It names a broker only if OWN_BROKER is set."""

import os

from celery import Celery, chain

app = Celery("celery_sends", broker=os.environ.get("OWN_BROKER"))


@app.task(name="note")
def note(text: str) -> None:
    with open(os.environ["NOTES"], "a") as notes:
        print(text, file=notes)


@app.task(name="flaky", bind=True)
def flaky(self) -> None:
    if not self.request.retries:
        raise self.retry(countdown=0)
    note("retry")


@app.task(name="start")
def start() -> None:
    flaky.delay()
    note.delay("delay")
    chain(note.si("first"), note.si("second"))()
    print("the login is", os.environ["MAGNE_APP_BROKER_URL"])
