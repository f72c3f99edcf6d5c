"""Tasks that pass a job from one pool to another: as a child job, and then through an outbox."""

import json
import os
import sqlite3
import time

from magne_actors import Jobs, Worker, current

worker = Worker()


@worker.task
def report(database):
    time.sleep(1)  # the job's work, during which the other pool is idle
    current().options(queue="mail").send("mail", database)


@worker.task
def mail(database):
    with Jobs(os.environ["BROKER"]) as jobs:
        state = jobs.status(current().job_id).state
    with sqlite3.connect(database, timeout=60) as connection:
        job = {"queue": "hooks", "task": "hook", "args": [state]}
        connection.execute("INSERT INTO magne_outbox (job) VALUES (?)", [json.dumps(job)])


worker.run()
