"""Calls tasks, and prints the results: URL QUEUE FILE."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

from magne_actors import JobFailed, Jobs

url, queue, file = sys.argv[1:]
jobs = Jobs(url, queue=queue, timeout=60).options(wait=60)


def error(jobs, task, *args):
    try:
        return jobs.call(task, *args)
    except JobFailed as e:
        return ["JobFailed", e.kind]
    except TimeoutError as e:
        assert e.id in str(e)
        return ["TimeoutError", ""]


late = error(jobs.options(wait=0.05), "wait_for", file)
open(file, "w").close()  # the reply arrives after the call has timed out
with ThreadPoolExecutor(4) as threads:
    sums = list(threads.map(lambda i: jobs.call("add", i, 1)["sum"], range(20)))
failed = error(jobs, "refuse")
print(json.dumps({"sums": sums, "late": late, "failed": failed, "nothing": error(jobs, "wait_for", file)}))
