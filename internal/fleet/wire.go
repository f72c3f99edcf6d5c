package fleet

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"time"

	"github.com/magne-actors/magne-actors/broker"
)

// What a fleet has on the broker.
const (
	Exchange    = "magne.v1.fleet"
	LeaderQueue = "magne.v1.leader"
	// InboxPrefix begins the name of the queue that each connection has for itself.
	InboxPrefix = "magne.v1.fleet."
)

// Routing keys, besides the id of a member or a client.
const (
	keyLeader = "leader"
	keyAll    = "all"
)

// The kinds of message, as the property type has them.
const (
	kindReport  = "member"
	kindState   = "state"
	kindUpdate  = "update"
	kindResend  = "resend"
	kindCommand = "command"
	kindAnswer  = "answer"
)

const (
	beat         = 5 * time.Second  // between reports, copies of the state, and heartbeats
	silentAfter  = 10 * time.Second // without a report: the state says so
	knockAfter   = 15 * time.Second // without a state: a message to the leader's queue makes a leader
	goneAfter    = 25 * time.Second // without a report
	confirmLimit = 10 * time.Second // for an answer of a broker that does not block publishers
	rewriteAfter = 5 * time.Minute  // or the broker's consumer_timeout takes the state away
	forgetAfter  = 7 * 24 * time.Hour
)

// protocol tells which messages a member understands. Protocol 1 has updates and short reports.
// Older releases report none, which reads as protocol 0. All use the format 1.
const protocol = 1

// Topology is what all members share.
func Topology() broker.Topology {
	return broker.Topology{
		Exchanges: []broker.Exchange{{Name: Exchange, Kind: "direct", Durable: true}},
		Queues: []broker.Queue{{Name: LeaderQueue, Durable: true, Args: map[string]any{
			"x-queue-type": "quorum", "x-single-active-consumer": true, "x-delivery-limit": int32(1_000_000),
		}}},
		Bindings: []broker.Binding{{Exchange: Exchange, Key: keyLeader, Queue: LeaderQueue}},
	}
}

// format is the field "v" of each message.
type format struct{}

func (format) MarshalJSON() ([]byte, error) { return []byte("1"), nil }

func (*format) UnmarshalJSON(text []byte) error {
	if string(text) != "1" {
		return errors.New("its version is not 1")
	}
	return nil
}

// Identity is who a member is, for people.
type Identity struct {
	Name    string `json:"name"`
	PID     int    `json:"pid"`
	Version string `json:"version,omitempty"`
}

// Definitions are schedules or throttles by their names. They stay JSON, so that a leader
// passes on what a newer release has written in them.
type Definitions map[string]json.RawMessage

// Offer is what an instance brings to its fleet.
type Offer struct {
	Queues    map[string]string `json:"queues,omitempty"` // by pool
	Schedules Definitions       `json:"schedules,omitempty"`
	Throttles Definitions       `json:"throttles,omitempty"`
	ScheduleNotes
}

func (o Offer) equal(p Offer) bool {
	return o.equalNotes(p.ScheduleNotes) && maps.Equal(o.Queues, p.Queues) && o.Schedules.equal(p.Schedules) && o.Throttles.equal(p.Throttles)
}

func (d Definitions) equal(e Definitions) bool {
	return maps.EqualFunc(d, e, func(a, b json.RawMessage) bool { return bytes.Equal(a, b) })
}

// encode is JSON of what is made of texts, numbers, and JSON and times that were read before.
func encode(v any) json.RawMessage {
	text, err := json.Marshal(v)
	if err != nil {
		panic("fleet: " + err.Error())
	}
	return text
}

func message(kind, key string, body []byte) *broker.Publication {
	return &broker.Publication{
		Exchange: Exchange, RoutingKey: key, Body: body,
		Properties: broker.Properties{Type: kind, ContentType: "application/json", Persistent: key == keyLeader},
	}
}

// strayed reports whether a message has come by a way that takes no right to the fleet.
// Producers reach any queue by the default exchange, and a dead-letter exchange repeats a message
// with the name of its user.
func strayed(d *broker.Delivery) bool { return d.Exchange != Exchange || d.Headers["x-death"] != nil }
