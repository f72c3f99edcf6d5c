"""The shop's application: sends, calls and chains the tasks of worker.py."""

import os

from magne_actors import RESULT, Chain, JobFailed, Jobs, job

jobs = Jobs(os.environ.get("AMQP_URL", "amqp://guest:guest@127.0.0.1:5672/"), queue="shop")


def order(customer: str, items: list[str]) -> Chain:
    return jobs.chain(job("price", items), job("charge", customer, cents=RESULT), job("ship", customer))


print("sent:", jobs.options(id="welcome-ada").send("mail", "ada", "welcome"))
print("called:", jobs.call("price", ["tea", "cup"]))
print("chained:", order("ada", ["tea", "cup"]).call())
try:
    order("ada", ["cake"]).call()
except JobFailed as e:
    print("failed:", e)
