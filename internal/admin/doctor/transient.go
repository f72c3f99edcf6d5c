package doctor

import (
	"context"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/admin/topology"
)

// This file is about queues that are not durable, which a broker may deny.

// transientQueues are the queues of that kind that a pool declares.
func (f *Facts) transientQueues() (list []*topology.Change) {
	for i := range f.Objects {
		if c := &f.Objects[i]; c.Kind == topology.KindQueue && !c.Durable && declared(f, c) {
			list = append(list, c)
		}
	}
	return list
}

// askTransient asks the broker whether it permits them, if any pool needs to know.
func (f *Facts) askTransient(ctx context.Context, a *amqp.Admin) {
	queues := f.transientQueues()
	if len(queues) == 0 {
		return
	}
	name := "" // the user is most likely to have the permission for the name of a pool's queue
	for _, c := range queues {
		if c.State == topology.Create {
			name = c.Name
		}
	}
	f.Transient = a.MayDeclareTransient(ctx, name)
}

// transient goes by the broker's answer, and by its version only where there is none.
func (o *findings) transient(f *Facts) {
	const do = "set " + amqp.PermitTransient + " in rabbitmq.conf of each node; or create a durable queue of that name and use declare: passive"
	for _, c := range f.transientQueues() {
		switch {
		case f.Transient == amqp.Refused:
			o.add(Error, "transient", pathOf(c), do, "queue %s is not durable, and this broker denies such queues: its pool cannot declare it", c.Name)
		case f.Transient != amqp.Granted && f.Broker.atLeast(4, 3):
			o.add(Unknown, "transient", pathOf(c), do, "queue %s is not durable: RabbitMQ 4.3 and later deny such queues by default, and this broker could not be asked", c.Name)
		}
	}
}
