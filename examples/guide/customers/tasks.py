from datetime import timedelta

from magne_actors import Jobs, RetryPolicy, StepFailed, WaitTimeout, Worker, current, job

PAGE = 500

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs, concurrency=4)


@worker.task(max_running=2, per="arg:0")
def report(customer: str) -> str:
    return f"{customer}.csv"


@worker.task(retry=RetryPolicy(max_attempts=2, initial=0.1))
def import_row(file: str, number: int) -> None:
    if number == 7:
        raise ValueError("no address")


def save_errors(file: str, errors: list[str]) -> None:
    print(file, errors)


@worker.task
def mail(file: str, failed: int) -> str:
    return f"{file} is imported, and {failed} row failed"


@worker.task(durable=True)
def import_file(file: str, total: int, start: int = 0, failed: int = 0) -> None:
    t = current()
    t.progress(100 * start / max(total, 1), f"{failed} failed")
    end = min(start + PAGE, total)
    rows = t.gather("rows", [job(import_row, file, n) for n in range(start, end)], timeout=timedelta(days=1))
    errors = [row.error.message if row.error else row.state for row in rows if row.state != "done"]
    t.step("errors", save_errors, file, errors)
    if end < total:
        t.restart(file, total, end, failed + len(errors))
    t.send(mail, file, failed + len(errors))


refused: set[str] = set()


def post(customer: str, event: str) -> None:
    """Stands for a customer's server, which refuses the first request for each event."""
    if event not in refused:
        refused.add(event)
        raise ConnectionError("503")
    with open(f"{customer}.log", "a") as received:
        print(event, file=received)


@worker.task(durable=True, retry=20)
def webhooks(customer: str) -> None:
    t = current()
    try:
        event = t.wait_for("event", timedelta(days=30))
        t.step("post", post, customer, event)
    except StepFailed as error:
        print(f"gave up an event of {customer}: {error}")
    except WaitTimeout:
        pass
    t.restart(customer)


def emit(customer: str, event_id: str, event: str) -> None:
    jobs.options(id=f"{customer}/webhooks", unless_pending=True).send(webhooks, customer)
    jobs.signal(f"{customer}/webhooks", "event", event, key=event_id)
