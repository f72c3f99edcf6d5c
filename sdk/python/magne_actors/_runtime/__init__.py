"""Runs tasks in a worker process, and speaks the worker protocol MWP/1. It needs only the standard library.

A name with a leading underscore is private to the package magne_actors, and not to its module.

asyncio takes as much memory as the rest of a worker, so a worker with only plain tasks must not import it. The
modules that import it at the top are themselves imported where they are first needed.
"""
