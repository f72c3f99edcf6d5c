"""Calls tasks, and prints the results: URL QUEUE."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from magne_actors import JobFailed, Jobs

jobs = Jobs(sys.argv[1], queue=sys.argv[2]).options(wait=60)


def error(jobs, task):
    try:
        return jobs.call(task)
    except JobFailed as e:
        return ["JobFailed", e.kind]
    except TimeoutError as e:
        assert e.id in str(e)
        return ["TimeoutError", ""]


late = error(jobs.options(wait=0.05), "nap")  # the reply arrives after the call has timed out
with ThreadPoolExecutor(4) as threads:
    sums = list(threads.map(lambda i: jobs.call("add", i, 1)["sum"], range(20)))
print(json.dumps({"sums": sums, "late": late, "failed": error(jobs, "refuse"), "nothing": error(jobs, "nap")}))
