"""The version, and the limits of the protocol."""

__version__ = "0.12.0-dev"
_PROTO = 1
_TEXT = 4096  # characters of a message; fits into a frame header even if all are escaped
_TRACE = 256 << 10  # characters of a traceback
_HOOK = ":on_failure"  # ends the task name of a failure hook
_MAX_CHILDREN = 1000  # the new child jobs that an instance accepts from one run
