"""Creates the OpenTelemetry span for sending a job, if the application uses OpenTelemetry.

It matches the Go package internal/spans.
"""

from __future__ import annotations

import sys
from typing import Any, Dict, Optional

from ._job import Job, Unknown
from ._runtime.constants import __version__
from ._runtime.tracing import _propagator


class SendSpan:
    """The span `send QUEUE`. headers holds its W3C trace context, and is empty without OpenTelemetry."""

    def __init__(self, job: Job) -> None:
        self.headers: Dict[str, str] = {}
        self._span: Any = None
        propagator = _propagator()
        if propagator is None:
            return
        trace = sys.modules["opentelemetry.trace"]
        queue = job.options.queue
        attributes = {
            "messaging.system": "rabbitmq",
            "messaging.operation.name": "send",
            "messaging.operation.type": "send",
            "messaging.destination.name": queue,
            "messaging.rabbitmq.destination.routing_key": queue,
            "messaging.message.id": job.id,
            "magne.task": job.task,
        }
        self._span = trace.get_tracer("magne-actors", __version__).start_span(
            f"send {queue}", kind=trace.SpanKind.PRODUCER, attributes=attributes
        )
        # Without an SDK the span is not valid, and the current context is passed on unchanged.
        propagator.inject(
            self.headers, trace.set_span_in_context(self._span) if self._span.get_span_context().is_valid else None
        )

    def end(self, error: Optional[BaseException] = None) -> None:
        if self._span is None:
            return
        if error is not None:
            trace = sys.modules["opentelemetry.trace"]
            self._span.set_attribute("error.type", "unconfirmed" if isinstance(error, Unknown) else "not_sent")
            self._span.set_status(trace.Status(trace.StatusCode.ERROR, str(error)))
        self._span.end()
