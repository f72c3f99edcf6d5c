# Another AMQP client sends a job without an id. The task refuses it.
python3 - <<'END'
import os
import pika

channel = pika.BlockingConnection(pika.URLParameters("amqp://" + os.environ["MAGNE_BROKER_EMBEDDED_LISTEN"])).channel()
channel.basic_publish("", "work", '{"task": "withdraw", "args": [1, 10]}')
_, dead_letter, _ = next(channel.consume("magne.v1.dead.work"))
print("without an id:", dead_letter.headers["x-reason"])
END
