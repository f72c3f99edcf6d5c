"""Parses the flags that a Celery application has added to its worker (app.user_options)."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any, Dict, List, Tuple

import click
from celery import signals


def parse(app: Any, words: List[str]) -> Tuple[Dict[str, Any], List[Tuple[str, str]]]:
    """Return the values of the application's flags, and what is wrong with the words, with advice.

    If all flags are valid, it sends user_preload_options, as Celery's command does.
    """
    preload, worker = (
        [each for each in app.user_options[kind] if isinstance(each, click.Parameter)] for kind in ("preload", "worker")
    )
    command = click.Command("worker", params=[*worker, *preload], add_help_option=False)
    settings: Dict[str, Any] = {
        "auto_envvar_prefix": "CELERY_WORKER",
        "ignore_unknown_options": True,
        "allow_extra_args": True,
    }
    settings["obj"] = SimpleNamespace(app=app)
    try:
        context = command.make_context("worker", list(words), **settings)
    except click.ClickException as e:
        defaults = command.make_context("worker", [], resilient_parsing=True, **settings).params
        return defaults, [(e.format_message().rstrip("."), "the application defines this flag in user_options")]
    if preload:
        signals.user_preload_options.send(
            sender=command, app=app, options={each.name: context.params.get(each.name or "") for each in preload}
        )
    return context.params, _unknown(context.args)


def _unknown(words: List[str]) -> List[Tuple[str, str]]:
    """Return a refusal for each flag in the words. It leaves the values out, because they may be secret."""
    flags = [word.partition("=")[0] for word in words if word.startswith("-")]
    if words and not flags:
        return [
            (
                "the command line has an unexpected argument",
                "the application is named by -A, and its settings belong in its configuration",
            )
        ]
    return [
        (f"{flag} is not a flag of `celery worker` or of the application", "correct it or remove it") for flag in flags
    ]
