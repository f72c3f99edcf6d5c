"""The Django app of magne-actors.

Its migration creates the outbox table, and its module `backend` runs django.tasks.
"""
