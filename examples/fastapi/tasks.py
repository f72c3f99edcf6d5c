import asyncio
import logging
from datetime import date, timedelta
from decimal import Decimal
from uuid import UUID

from pydantic import BaseModel

from magne_actors import Jobs, Worker, current

jobs = Jobs(queue="exports", record_queued=True)
worker = Worker(concurrency=20, jobs=jobs)


class Export(BaseModel):
    account: UUID
    since: date
    days: int
    rate: Decimal


class Report(BaseModel):
    until: date
    total: Decimal


@worker.task
async def export(request: Export) -> Report:
    t = current()
    for day in range(request.days):
        t.progress(100 * day / request.days, f"day {day + 1} of {request.days}")
        await asyncio.sleep(0.1)  # the real work goes here
    report = Report(until=request.since + timedelta(days=request.days), total=request.rate * request.days)
    t.send(mail, request.account, report)  # sent only if this task succeeds
    return report


@worker.task
def mail(account: UUID, report: Report) -> None:
    logging.info("mail to %s: %s until %s", account.hex[:8], report.total, report.until.strftime("%B %Y"))
