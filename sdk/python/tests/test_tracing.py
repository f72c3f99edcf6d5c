"""The trace context around tasks, in real worker processes."""

import importlib.util
import json
import unittest

from .test_hooks import reply
from .test_worker import PATIENCE, Supervisor

TRACE, SPAN = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
WORKER = """
    import sys
    from opentelemetry import baggage, trace
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor, ConsoleSpanExporter
    provider = TracerProvider(shutdown_on_exit=False)
    exporter = ConsoleSpanExporter(out=sys.stderr, formatter=lambda span: span.name + " ")
    provider.add_span_processor(BatchSpanProcessor(exporter, schedule_delay_millis=3_600_000))
    trace.set_tracer_provider(provider)
    worker = Worker(CONCURRENCY)
    @worker.task
    def plain():
        with trace.get_tracer("app").start_as_current_span(current().name) as span:
            return [span.parent and f"{span.parent.trace_id:032x}-{span.parent.span_id:016x}", baggage.get_baggage("user")]
    async def on_loop():
        return plain()
    worker.add(on_loop if CONCURRENCY > 1 else lambda: on_loop(), "on_loop")
    worker.run()
"""


@unittest.skipUnless(importlib.util.find_spec("opentelemetry"), "needs opentelemetry-sdk")
class Tracing(unittest.TestCase):
    def test_tasks_run_in_the_context_of_their_job(self):
        traced = {"traceparent": f"00-{TRACE}-{SPAN}-01", "baggage": "user=ada"}
        cases = [(traced, [f"{TRACE}-{SPAN}", "ada"]), ({}, [None, None]), ({"traceparent": "00-x"}, [None, None])]
        for concurrency in 1, 2:
            with self.subTest(concurrency), Supervisor(WORKER.replace("CONCURRENCY", str(concurrency))) as s:
                s.hello()
                for task in "plain", "on_loop":
                    for headers, want in cases:
                        s.task(task, hdr=headers)
                        self.assertEqual(json.loads(reply(s)[1]), want)
                s.send({"t": "drain"})
                self.assertEqual(s.process.wait(PATIENCE), 0)
                self.assertEqual(s.process.stderr.read().decode().split(), ["plain"] * 3 + ["on_loop"] * 3)

    def test_unreachable_collector_does_not_delay_the_exit(self):
        source = """
            import threading
            from opentelemetry import trace
            from opentelemetry.sdk.trace import SpanProcessor, TracerProvider
            class Hanging(SpanProcessor):
                def shutdown(self, *_):
                    threading.Event().wait()
                force_flush = shutdown
            trace.set_tracer_provider(TracerProvider())
            trace.get_tracer_provider().add_span_processor(Hanging())
            Worker().run()
        """
        with Supervisor(source) as s:
            s.hello()
            s.send({"t": "drain"})
            self.assertEqual(s.process.wait(PATIENCE), 0)
