"""Raises an exception inside pika's call of the socket, as a signal handler can: URL QUEUE."""

import json
import sys

import pika

from magne_actors import Jobs

url, queue = sys.argv[1:]


def is_raised_by_send(jobs: Jobs, method: str) -> bool:
    def interrupt(frame, event, function):
        if event == "c_call" and function.__name__ == method and "socket" in function.__qualname__:
            raise TimeoutError("the request took too long")

    jobs.send("count", "connects")
    sys.setprofile(interrupt)  # the exception also removes it
    try:
        jobs.send("count", method)
    except TimeoutError:
        return True
    return False


def main() -> None:
    connection = pika.BlockingConnection(pika.URLParameters(url))
    channel = connection.channel()
    channel.queue_declare(queue, durable=True, arguments={"x-expires": 600_000})
    jobs = Jobs(url, queue=queue, timeout=60)
    raised = [is_raised_by_send(jobs, method) for method in ("recv", "send")]
    arrived = channel.queue_delete(queue).method.message_count
    connection.close()
    print(json.dumps({"raised": raised, "repeated": arrived > 3}))


main()
