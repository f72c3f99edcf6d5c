import os
import time

from magne_actors import Worker, current

worker = Worker()


@worker.task
def export(gate):
    current().progress(40, "page 4")
    while not os.path.exists(gate):
        time.sleep(0.02)
    return {"pages": 10}


worker.run()
