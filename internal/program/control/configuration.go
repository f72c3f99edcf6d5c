package control

import (
	"context"
	"net/http"
)

// UnknownBroker is the broker's URL in the Configuration of a Go program whose dialer is not an amqp.Dialer.
const UnknownBroker = "amqp://unknown.invalid/"

// Configuration is an instance's configuration, for commands that need to connect to its broker. It
// includes the environment variables that the file uses, which may be secrets, so it is served only
// on the unix socket.
type Configuration struct {
	File        string   `json:"file"`        // absolute path of the file
	Text        []byte   `json:"text"`        // current content of the file
	Environment []string `json:"environment"` // in the form of os.Environ
	BrokerOnly  bool     `json:"broker_only"` // the instance has no pools
	SocketOnly  bool     `json:"socket_only"` // the embedded broker is reachable only through the control socket

	// Library means that the instance is a Go program. Text is then generated, and lacks its limits and
	// the databases that it has opened itself.
	Library bool `json:"library,omitempty"`
	// TunnelURL, if not empty, is the URL with which to log in to the broker through the control socket.
	TunnelURL string `json:"tunnel_url,omitempty"`

	TaskQueues map[string]string `json:"task_queues,omitempty"` // the queue of each task of a worker program, as far as it is known
	MaxBodies  map[string]int    `json:"max_bodies,omitempty"`  // the max_body of each pool, which its program may have raised
	Outboxes   map[string]string `json:"outboxes,omitempty"`    // the URLs of the relayed outboxes that Text does not list, by name
}

// AddPrograms makes s.Configuration call add for what the workers have announced, unless it knows the tasks' queues itself.
func (s *Source) AddPrograms(add func(*Configuration)) {
	read := s.Configuration
	if read == nil {
		return
	}
	s.Configuration = func() (*Configuration, error) {
		c, err := read()
		if err == nil && len(c.TaskQueues) == 0 {
			add(c)
		}
		return c, err
	}
}

func (h *handlers) configuration(w http.ResponseWriter, _ *http.Request) {
	if h.src.Configuration == nil {
		write(w, http.StatusNotImplemented, problem{Error: "the configuration is available only on the control socket, and not if it was read from stdin"})
		return
	}
	c, err := h.src.Configuration()
	if err != nil {
		write(w, http.StatusServiceUnavailable, problem{Error: err.Error()})
		return
	}
	write(w, http.StatusOK, c)
}

// Configuration returns the instance's configuration. It blocks and fails like Tree, and can also
// return ErrNotOffered.
func (c Client) Configuration(ctx context.Context) (*Configuration, error) {
	conf := new(Configuration)
	if err := c.get(ctx, "/v1/configuration", conf); err != nil {
		return nil, err
	}
	return conf, nil
}
