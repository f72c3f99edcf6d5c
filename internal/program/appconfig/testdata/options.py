"""Prints the options of the installed Celery or Dramatiq. A flag that takes a value ends with "="."""

import importlib
import pathlib
import re
import sys

framework = sys.argv[1]
for file in pathlib.Path(str(importlib.import_module(framework).__file__)).parent.rglob("*.py"):
    read = r"""(?:environ(?:\.get\(|\.pop\(|\.setdefault\(|\[)|getenv\w*\(|envvar=)\s*['"](\w+)|['"](\w+)['"] in os\.environ"""
    for names in re.findall(read, file.read_text()):
        if re.match("CELERY_|C_|REMAP_|dramatiq_", "".join(names)):
            print("".join(names))

if framework == "celery":
    from celery.app.defaults import DEFAULTS
    from celery.bin.celery import celery

    print(*(name for name in DEFAULTS if name.startswith("worker_")))
    for prefix, command in ("CELERY_", celery), ("CELERY_WORKER_", celery.commands["worker"]):
        for option in command.params:
            print(*(name + ("" if option.is_flag else "=") for name in option.opts + option.secondary_opts))
            print(option.envvar or "", prefix + option.name.upper())
else:
    from dramatiq.cli import make_argument_parser

    for action in make_argument_parser()._actions:
        if action.dest != "help":
            print(*(name + ("" if action.nargs == 0 else "=") for name in action.option_strings))
