package doctor

import (
	"io/fs"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/admin/topology"
	"github.com/magne-actors/magne-actors/internal/program/probe"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Facts is the input of [Judge]: everything known about a configuration, its broker and this machine.
type Facts struct {
	Embedded bool
	Pools    []Pool
	Lint     []*config.FieldError // warnings from validating the configuration
	// AckTimeout is the time after which the pools expect RabbitMQ to requeue an unacknowledged
	// delivery, or 0 for never.
	AckTimeout time.Duration

	Addresses  []Address
	Broker     *Broker           // nil if no broker was reached
	Objects    []topology.Change // the objects that the pools need, compared with the broker
	Frameworks map[string]string // for each queue declared by Celery or Dramatiq, that framework's codec
	// Quorum maps the name of each queue that AMQP has shown to be a quorum queue to its arguments.
	Quorum     map[string]map[string]any
	AutoDelete []string      // the pools' queues that the broker deletes when their last consumer leaves
	Transient  amqp.Grant    // whether the broker permits non-durable queues; "" if not checked
	VHost      string        // the virtual host in the broker URL
	Rights     []Right       // the permissions that the user needs, and whether it has them
	Blocked    string        // the broker's reason for blocking publishers, or ""
	Probe      *probe.Result // nil if no test messages were sent
	API        *API          // nil if no management API is configured
	Settings   *Settings     // the broker's own settings; nil without --environment
	User       string        // the user name in the broker URL
	Remote     bool          // whether the broker is on another machine
	Files      Files
	Control    Control
	Overruled  []Overruled
	Store      *Store // nil without a job store
	Outboxes   []Outbox
}

// Overruled describes a configured schedule or throttle that is not in effect, because another
// instance's definition has replaced it.
type Overruled struct{ Path, What, Do string }

// Pool holds the settings of a pool that the checks use.
type Pool struct {
	Name, Queue, Codec, Declare string
	High                        int
	DeliveryLimit               int    // the pool's delivery_limit, or 0
	BindsAtStart                bool   // see topology.BindsAtStart
	Exchange                    string // the name in the pool's exchange setting, or ""
	Events                      bool   // whether the pool accepts messages that are not jobs
	// Unsettled is the longest time for which a delivery can stay unacknowledged, because its task
	// runs or its retry waits in memory. 0 means no limit.
	Unsettled time.Duration
	// Delays is true if the pool uses the broker's delay queues for retries. Durable is true if it
	// may not fall back to waiting in memory.
	Durable, Delays bool
	// LongestRetry decides which delay queues the pool needs; 0 means all.
	LongestRetry time.Duration
}

// Address is the result of connecting to one broker address.
type Address struct {
	Address string // the URL without user and password
	Path    string // the configuration key that holds the address
	Err     string // the connection error, or "" on success
	Denied  bool   // whether the broker refused the login
}

// Broker holds the product name and version that the broker reports.
type Broker struct{ Product, Version string }

// Right is a permission that the broker user needs, and whether the broker grants it.
type Right struct {
	amqp.Right
	Grant amqp.Grant
	Words string
	Path  string // the configuration key of the feature that needs the permission
	For   string // the operation that needs the permission, such as "consume"
}

// API holds the data from the management API. A list is nil if its request failed; Errs then has the
// reason.
type API struct {
	Errs             []string
	Overview         *management.Overview
	Nodes            []management.Node
	Exchanges        []string
	Bindings         []topology.Object // those whose destination is a queue
	Queues           []management.Queue
	Policies         []management.Policy
	OperatorPolicies []management.Policy
	PoliciesKnown    bool
	DefaultQueueType string // the virtual host's default queue type; "" if unknown
	// Skew is how far the broker's clock is ahead of the local clock, and SkewMargin is the error
	// margin of that measurement. Both are valid only if Overview.Clock is set.
	Skew, SkewMargin time.Duration
}

// Settings holds values from RabbitMQ's own configuration, which neither AMQP nor the management API
// reports. A nil field is unknown.
type Settings struct {
	ConsumerTimeout *time.Duration // consumer_timeout; 0 if disabled
	ConfirmTimeout  *time.Duration // dead_letter_worker_publisher_confirm_timeout
}

// Files holds the limit on open files and the number that the configuration may need.
type Files struct {
	Limit int // the hard limit per process; 0 if unknown
	Need  int
}

// Control describes the control socket that an instance with this configuration would use.
type Control struct {
	Socket  string
	Err     string      // why an instance could not listen on the socket, or ""
	Answers bool        // whether an instance is already listening on it
	Version string      // the version of the listening instance
	Mode    fs.FileMode // the socket file's mode; 0 if it does not exist

	Warnings []supervisor.Warning // those of the listening instance
}
