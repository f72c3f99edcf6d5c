"""Runs Celery and Dramatiq applications. This file imports nothing, so that no framework is loaded too early."""
