"""An event loop whose timers keep their order relative to other work, however slowly the process runs."""

import asyncio
import selectors
from unittest import mock


class Selector(selectors.DefaultSelector):
    """Counts only the time that the loop has asked to wait. It really waits, because a thread may be working."""

    now = 0.0

    def select(self, timeout=None):
        events = super().select(timeout)
        self.now += 1e-6  # otherwise rounding could keep the clock just before a deadline
        if timeout and not events:
            self.now += timeout
        return events


def new_event_loop():
    selector = Selector()
    loop = asyncio.SelectorEventLoop(selector)
    loop.time = lambda: selector.now
    return loop


def simulate_clock(test):
    """Give a simulated clock to the event loops that are created during the test."""
    for module in asyncio, asyncio.events:
        patch = mock.patch.object(module, "new_event_loop", new_event_loop)
        patch.start()
        test.addCleanup(patch.stop)
