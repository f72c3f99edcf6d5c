"""A Celery application, with no code specific to magne-actors."""

import os
import signal

from celery import Celery, chain

app = Celery("proj", backend="rpc://")


@app.task
def add(x: int, y: int) -> int:
    return x + y


@app.task(bind=True, max_retries=3)
def fetch(self, url: str) -> str:
    """Fails twice and succeeds on the third attempt."""
    if self.request.retries < 2:
        raise self.retry(countdown=0.2)
    return f"{url} after {self.request.retries} retries"


@app.task
def broken() -> None:
    raise ValueError("no such customer")


@app.task
def crash() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


def main() -> None:
    print("add:", add.delay(2, 3).get(timeout=30))
    print("chain:", chain(add.s(1, 2), add.s(10))().get(timeout=30))
    print("fetch:", fetch.delay("http://example.com/").get(timeout=30))
    for task in broken, crash:
        try:
            task.delay().get(timeout=30)
        except Exception as e:
            print(f"{task.__name__}: {type(e).__name__}")
    try:
        app.send_task("proj.brokn").get(timeout=30)
    except Exception as e:
        print(f"a typo: {type(e).__name__}")


if __name__ == "__main__":
    main()
