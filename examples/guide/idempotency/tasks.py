import sqlite3
from contextlib import closing

from magne_actors import Context, Discard, Jobs, RetryPolicy, Worker, current

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


def job_key(job: Context) -> str:
    if not job.job_id:
        raise Discard("this task needs a job id: send the job again with one")
    revision = job.headers.get("magne-revision")
    return f"{job.job_id}@{revision}" if revision else job.job_id


@worker.task
def withdraw(account: int, amount: int) -> None:
    key = job_key(current())
    with closing(sqlite3.connect("bank.db")) as db, db:  # one transaction
        first = db.execute("INSERT INTO done (job_id) VALUES (?) ON CONFLICT DO NOTHING", [key]).rowcount
        if first:
            db.execute("UPDATE accounts SET balance = balance - ? WHERE id = ?", [amount, account])


@worker.task(retry=RetryPolicy(initial=0.1))
def withdraw_and_fail_once(account: int, amount: int) -> int:
    """Fails after its effect, so that the job runs a second time."""
    t = current()
    withdraw(account, amount)
    if t.attempt == 1:
        raise ConnectionError("the reply was lost")
    return t.attempt
