"""Runs tasks in the OpenTelemetry trace context of their jobs."""

from __future__ import annotations

import atexit
import contextlib
import functools
import sys
import threading
from typing import TYPE_CHECKING, Any, Iterator

if TYPE_CHECKING:
    from .context import Context


def _propagator() -> Any:
    """Return the propagator for the W3C trace headers, or None if the application has not imported OpenTelemetry."""
    return _w3c() if "opentelemetry.trace" in sys.modules else None


@functools.lru_cache(maxsize=None)
def _w3c() -> Any:
    from importlib import import_module

    return import_module("opentelemetry.propagators.composite").CompositePropagator(
        [
            import_module("opentelemetry.trace.propagation.tracecontext").TraceContextTextMapPropagator(),
            import_module("opentelemetry.baggage.propagation").W3CBaggagePropagator(),
        ]
    )


def _attach_trace(ctx: Context) -> Any:
    """Make the job's trace context the current one.

    Return the token that detaches it, or None without OpenTelemetry.
    """
    propagator = _propagator()
    if propagator is None:
        return None
    context = sys.modules["opentelemetry.context"]
    return context.attach(propagator.extract(ctx.headers, context.Context()))


@contextlib.contextmanager
def _flushing_spans() -> Iterator[None]:
    """Export the application's remaining spans at the end, and wait at most 2 s for that."""
    try:
        yield
    finally:
        trace = sys.modules.get("opentelemetry.trace")
        provider: Any = trace and trace.get_tracer_provider()
        if hasattr(provider, "force_flush"):
            # OpenTelemetry's SDK ignores the timeout of force_flush.
            thread = threading.Thread(target=provider.force_flush, daemon=True)
            thread.start()
            thread.join(2)
            if thread.is_alive():  # the collector is unreachable, and the SDK would wait for it again at exit
                atexit.unregister(provider.shutdown)
