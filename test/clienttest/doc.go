// Package clienttest checks that AMQP clients in other languages behave the same with the embedded
// broker as with RabbitMQ. It covers kombu and Celery (from Debian's packages) and amqplib (from npm,
// pinned in testdata/package-lock.json). It has only tests.
package clienttest
