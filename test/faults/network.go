package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/Shopify/toxiproxy/v2"
	"github.com/rs/zerolog"
)

// network is an in-process toxiproxy between the instance and the broker, used to inject network
// faults.
type network struct {
	proxy *toxiproxy.Proxy
	addr  string // listen address, which stays the same across down and up
}

// newNetwork starts a proxy to upstream on a free port. Call close to stop it.
func newNetwork(upstream string) (*network, error) {
	zerolog.SetGlobalLevel(zerolog.Disabled) // toxiproxy's bandwidth toxic logs to stderr through the global logger
	server := toxiproxy.NewServer(toxiproxy.NewMetricsContainer(nil), zerolog.Nop())
	p := toxiproxy.NewProxy(server, "broker", "127.0.0.1:0", upstream)
	if err := p.Start(); err != nil {
		return nil, fmt.Errorf("faults: toxiproxy: %w", err)
	}
	return &network{proxy: p, addr: p.Listen}, nil
}

// toxiproxy's names for the two directions of traffic.
const (
	toInstance = "downstream"
	toBroker   = "upstream"
)

// toxic is toxiproxy's term for a network fault. Its README lists the types and their attributes.
type toxic struct {
	Type       string         `json:"type"`
	Stream     string         `json:"stream"`
	Attributes map[string]any `json:"attributes"`
}

// add applies the toxics to both existing and new connections.
func (n *network) add(toxics ...toxic) error {
	for _, t := range toxics {
		text, err := json.Marshal(t)
		if err != nil {
			return fmt.Errorf("faults: toxic %s: %w", t.Type, err)
		}
		if _, err := n.proxy.Toxics.AddToxicJson(bytes.NewReader(text)); err != nil {
			return fmt.Errorf("faults: toxic %s: %w", t.Type, err)
		}
	}
	return nil
}

// reset removes all toxics.
func (n *network) reset(ctx context.Context) { n.proxy.Toxics.ResetToxics(ctx) }

// down closes all connections and refuses new ones.
func (n *network) down() { n.proxy.Stop() }

// up accepts connections again after down.
func (n *network) up() error {
	if err := n.proxy.Start(); err != nil {
		return fmt.Errorf("faults: toxiproxy: %w", err)
	}
	return nil
}

func (n *network) close() { n.proxy.Stop() }
