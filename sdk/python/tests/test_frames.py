"""Our encoding of a published job equals pika's."""

import itertools
import unittest

try:
    from pika import frame, spec

    from magne_actors._amqp.frames import Properties, Publication, frames
except ModuleNotFoundError:  # test/clienttest runs this file with Pythons that have it
    raise unittest.SkipTest("needs pika") from None


class Frames(unittest.TestCase):
    def test_same_bytes_as_pika(self):
        frame_max, part = 4096, 4088
        for headers, priority, reply_to, size in itertools.product(
            [{}, {"traceparent": "00-ä", "x-magne-queue": "q"}],
            [None, 0, 255],
            ["", "amq.rabbitmq.reply-to"],
            [1, part, part + 1, 3 * part],
        ):
            with self.subTest(headers=headers, priority=priority, reply_to=reply_to, size=size):
                body, id, correlation = bytes(i % 251 for i in range(size)), "ü" * 127, reply_to and "c1"
                theirs = spec.BasicProperties(
                    content_type="application/json",
                    headers=headers,
                    delivery_mode=2,
                    priority=priority,
                    correlation_id=correlation or None,
                    reply_to=reply_to or None,
                    message_id=id,
                    timestamp=1 << 33,
                    type="resize",
                    app_id="magne-actors",
                )
                want = [
                    frame.Method(300, spec.Basic.Publish(exchange="é", routing_key="größe", mandatory=True)),
                    frame.Header(300, size, theirs),
                    *(frame.Body(300, body[start : start + part]) for start in range(0, size, part)),
                ]
                ours = Properties("application/json", headers, priority, id, 1 << 33, "resize", correlation, reply_to)
                got = frames(300, Publication("é", "größe", body, ours), frame_max)
                self.assertEqual(b"".join(got), b"".join(one.marshal() for one in want))
