from tasks import charge, export, jobs, reindex, remind, scan

job_id = jobs.send(export, "2026-11")
status = jobs.status(job_id, export)  # status.state, status.progress, status.result, status.error
file = jobs.wait(job_id, export, timeout=60)
print(file, jobs.status(job_id).state)

page = jobs.list(state="done", task=export, limit=20)  # for the next page, pass after=page.next
counts = jobs.counts("work")  # counts.queued, counts.running, counts.waiting, counts.failed
print(len(page.jobs), counts.failed)

jobs.options(id="scan-films", unless_pending=True).send(scan, "films")
report = jobs.wait("scan-films", scan)
print(report)

later = jobs.options(delay=3600).send(scan, "music")
for pending in jobs.list(task=scan, state="waiting").jobs:
    jobs.cancel(pending.id)
print(jobs.status(later).state)

print(jobs.wait(jobs.send(reindex, product=17)))

jobs.options(id="reminder-17", delay=3600, replace=True).send(remind, "call Ada")
print(jobs.cancel("reminder-17").state)
jobs.options(id="reminder-17", replace=True).send(remind, "call Ada now")
print(jobs.wait("reminder-17"))

# docs/idempotency.md
first = jobs.options(id="charge-17").call(charge, 17)
again = jobs.options(id="charge-17").call(charge, 17)  # does not run, and returns the first result
print("ran once" if first == again else "ran twice")
