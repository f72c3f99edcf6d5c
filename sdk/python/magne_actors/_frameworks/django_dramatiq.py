"""Finds the task modules of a django_dramatiq project, as `manage.py rundramatiq` does."""

from __future__ import annotations

import importlib.util
import io
import os
import runpy
from typing import Any, List

from magne_actors._app import Unusable

SETUP = "django_dramatiq.setup"  # the module that sets Django up, and with it the broker


def prepare() -> None:
    """Run the project's manage.py without a command. It names the settings, and may load further variables."""
    if importlib.util.find_spec("django_dramatiq") is None:
        raise Unusable(
            "no module was named, and django_dramatiq is not installed",
            "name the modules of the application, or run magne-actors in the project's virtual environment",
        )
    if not os.path.exists("manage.py"):
        return
    utility: Any = importlib.import_module("django.core.management").ManagementUtility
    execute = utility.execute
    utility.execute = lambda _: None
    try:
        runpy.run_path("manage.py", run_name="__main__")
    except SystemExit as e:  # as in sys.exit(main())
        if e.code:
            raise
    finally:
        utility.execute = execute


def task_modules() -> List[str]:
    """Return the modules that the command rundramatiq would pass to Dramatiq. Django must be set up."""
    management: Any = importlib.import_module("django.core.management")
    app = management.get_commands().get("rundramatiq")
    if app is None:
        raise Unusable(
            "the Django project has no command rundramatiq",
            "add django_dramatiq to INSTALLED_APPS, or name the modules of the application",
        )
    command = management.load_command_class(app, "rundramatiq")
    command.stdout = io.StringIO()  # every worker would print the list
    return list(command.discover_tasks_modules())
