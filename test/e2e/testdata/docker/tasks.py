from magne_actors import Jobs, Worker

jobs = Jobs(queue="work")
worker = Worker(jobs=jobs)


@worker.task
def report(name):
    return f"{name}.csv"
