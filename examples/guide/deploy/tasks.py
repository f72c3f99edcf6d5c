from magne_actors import Jobs, Worker, current

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


@worker.task(max_running=1, per="arg:0")
def sync_account(account: int) -> str:
    return f"synced {account}"


@worker.task("sync")
def old_sync(account: int) -> None:
    current().send(sync_account, account)
