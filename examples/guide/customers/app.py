import logging
import time
from collections.abc import Callable

from magne_actors import JobTimeout, StoreUnavailable
from tasks import emit, import_file, jobs, mail, report

jobs.schedule("acme/report", report, cron="0 6 * * mon", timezone="Asia/Tokyo", args=["acme"])
jobs.schedule("acme/report", report, cron="30 7 * * *", timezone="Asia/Tokyo", args=["acme"])  # changes it
schedules = jobs.schedules("acme/")  # each has name, state, cron, last and next
jobs.unschedule("acme/report")
print(schedules[0].name, schedules[0].state, schedules[0].cron, len(jobs.schedules()))


def until_done(change: Callable[[], object]) -> None:
    while True:
        try:
            change()
            return
        except StoreUnavailable as error:
            logging.warning("trying again: %s", error)
            time.sleep(1)


until_done(lambda: jobs.schedule("acme/report", report, cron="@daily", args=["acme"]))

until_done(lambda: jobs.schedule("globex/report", report, every="1s", args=["globex"]))
while not (runs := jobs.list(id_prefix="globex/report/", state="done").jobs):
    time.sleep(0.2)
until_done(lambda: jobs.unschedule("globex/report"))
print(jobs.wait(runs[0].id))

jobs.options(id="acme/import").send(import_file, "users.csv", 510)
while not (mails := jobs.list(task=mail).jobs):
    time.sleep(0.2)
print(jobs.wait(mails[0].id))

page = jobs.list(task=import_file, limit=1000)
latest = {status.id: (status.state, status.progress) for status in page.jobs}
_, progress = latest["acme/import"]
print(progress and f"{progress.percent:.0f} %, {progress.message}")

for number, event in enumerate(["created", "paid", "shipped"]):
    emit("acme", str(number), event)
    emit("acme", str(number), event)  # a repeated event counts once

jobs.hold(report, "acme", "7d")
held = jobs.holds(report)  # each has key and until
waiting = jobs.send(report, "acme")
print(held[0].key, "is held, and", jobs.call(report, "globex"), "is ready")
try:
    print(jobs.wait(waiting, timeout=1))
except JobTimeout:
    jobs.release(report, "acme")
print(jobs.wait(waiting))
