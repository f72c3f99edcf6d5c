from magne_actors import Jobs, Worker

jobs = Jobs(queue="mail", record_queued=True)
worker = Worker(jobs=jobs)
