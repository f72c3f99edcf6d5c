"""Publishes the jobs of Jobs over AMQP. This file imports nothing, so that a worker does not load pika."""
