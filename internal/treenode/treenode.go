package treenode

// The values of Node.Kind.
const (
	Root       = "root"
	Supervisor = "sup"
	Broker     = "broker"
	Router     = "router"
	Pool       = "pool"   // the supervisor of a pool's workers
	Worker     = "worker" // runs tasks in goroutines or on a thread
	Slot       = "slot"   // runs tasks in worker processes
	Control    = "control"
	Replica    = "copy"
	Outbox     = "outbox"
)

// The values of Node.State that any node can have.
const (
	Down      = "down"
	Starting  = "starting"
	Up        = "up"
	Stopping  = "stopping"
	Backoff   = "backoff"
	Failed    = "failed"
	Abandoned = "abandoned"
)

// The values of Node.State that replace Up for some kinds of node. Those of a router are also values of
// Consumer.State.
const (
	Connecting = "connecting"
	Connected  = "connected"
	Consuming  = "consuming"
	Paused     = "paused"    // a router has reached its high watermark
	Suspended  = "suspended" // a router must not consume; Node.HeldBy says why
	Blocked    = "blocked"
	Draining   = "draining"
	Idle       = "idle"
	Busy       = "busy"
)

// PurgeDetail ends the Detail of a router that is paused for a purge. HeldBy has no value for that.
const PurgeDetail = "while its queue is purged"

// The values of Node.HeldBy.
const (
	HeldByOperator  = "operator"   // the pool is paused on this instance
	HeldByFleet     = "fleet"      // the pool is paused on all instances
	HeldByParking   = "parked"     // the pool's workers have crashed too often
	HeldByNoWorkers = "no_workers" // no worker is up yet
)
