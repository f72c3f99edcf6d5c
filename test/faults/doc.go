// Package faults injects faults into the environment of a running magne-actors, one at a time, and
// measures the effect on its messages.
//
//	report, err := faults.Run(ctx, faults.Faults(), faults.Options{Program: path})
//
// Each [Fault] gets its own virtual host, user and instance, on a private RabbitMQ node. The instance
// is the program `magne-actors run`, and its tasks are requests to an HTTP endpoint. A separate
// client, which network faults do not affect, publishes numbered messages at a steady rate and waits
// for each confirm. test/faults/README.md has the latest results.
//
// # What is counted
//
// A message is lost if the broker confirmed it but its task never succeeded. Dead letters, and
// messages in a queue that the fault deleted or purged, are counted separately. A repeated execution
// of an attempt is a duplicate. Duplicates are allowed, because delivery is at least once: one occurs
// when the connection is cut between the end of a task and its ack. Unconfirmed messages are not
// published again, so the publisher causes no duplicates.
//
// Double settlements are detected on the network. A proxy between the instance and the broker decodes
// the AMQP frames in both directions. Each ack, nack or reject must refer to a delivery that is still
// unsettled on its channel. If the delivery was already settled, it counts as settled twice. If the
// tag was never delivered on that channel, it counts as foreign. RabbitMQ responds to both by closing
// the channel with code 406, which is also counted.
//
// Recovery time runs from the moment the broker is available again to the first basic.deliver to the
// instance. The broker counts as available when another client can consume with the same user and
// network path.
package faults
