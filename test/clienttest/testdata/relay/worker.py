"""See TestJobsFromTasks."""

from magne_actors import Discard, Worker, current

worker = Worker()


@worker.task
def relay(queue: str, name: str) -> None:
    print("I am", current().job_id)
    current().options(queue=queue).send("first", 'a "b" \\ ü\t<\n\n')
    if name == "fail":
        raise Discard("as asked")
    current().options(queue=queue, delay=1).send(name, 1)


worker.run()
