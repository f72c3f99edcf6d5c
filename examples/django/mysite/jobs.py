from magne_actors import Jobs, Worker

jobs = Jobs(queue="mail")
worker = Worker(jobs=jobs)
