package framework

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/exit"
	"github.com/magne-actors/magne-actors/sdk"
)

// App is what an application says of itself.
type App struct {
	Framework          string   `json:"framework"` // its codec
	Version            string   `json:"version"`
	Name               string   `json:"app"`
	BrokerURL          string   `json:"broker_url"` // several: with semicolons between them
	Concurrency        int      `json:"concurrency"`
	PrefetchMultiplier *int     `json:"prefetch_multiplier"`
	Queues             []Queue  `json:"queues"`
	Tasks              []string `json:"tasks"`
	MaxTasks           int      `json:"max_tasks_per_child"`
	MaxMemory          int      `json:"max_memory_per_child"` // KiB

	TLS map[string]string `json:"tls"` // as broker.tls; nil: as the URL says

	// Of a Celery application, for its remote control.
	ControlExchange string `json:"control_exchange"`
	EventExchange   string `json:"event_exchange"`
	Remote          Remote `json:"remote"`

	// Of an application that cannot be used.
	Error string `json:"error"`
	Do    string `json:"do"`
}

// Queue is one that the application consumes from, as its framework declares it.
type Queue struct {
	Name         string         `json:"name"`
	Transient    bool           `json:"transient"` // a restart of the broker ends it
	Arguments    map[string]any `json:"arguments"`
	Exchange     string         `json:"exchange"` // empty: none
	ExchangeType string         `json:"exchange_type"`
	RoutingKey   string         `json:"routing_key"`
}

// Remote is what Celery's remote control tells of an application.
type Remote struct {
	Node         string                       `json:"node"`            // such as celery@host
	Events       bool                         `json:"events"`          // of tasks
	QueueTTL     float64                      `json:"queue_ttl"`       // seconds
	QueueExpires float64                      `json:"queue_expires"`   // seconds
	Durable      bool                         `json:"queue_durable"`   // the mailbox outlasts its worker
	Exclusive    bool                         `json:"queue_exclusive"` // the mailbox belongs to one connection
	Conf         json.RawMessage              `json:"conf"`            // its settings, without passwords
	AllConf      json.RawMessage              `json:"all_conf"`        // the same with defaults
	Report       string                       `json:"report"`
	Tasks        map[string]map[string]string `json:"tasks"` // their attributes
	Queues       []map[string]any             `json:"queues"`
	Serializer   string                       `json:"serializer"`    // of requests and answers
	Commands     []string                     `json:"commands"`      // that the application has added
	MarksRevoked bool                         `json:"marks_revoked"` // its Celery tells the result backend of a revoke at once
	Companion    bool                         `json:"companion"`     // something is to be done that Celery does in its main process
}

// Ask has Python import an application. module is our side of its framework, args and
// the variables env are for it.
func Ask(ctx context.Context, stderr io.Writer, env []string, module string, args ...string) (*App, error) {
	path, err := sdk.InstallPython()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "python3", append([]string{"-m", module, "inspect"}, args...)...)
	if old := os.Getenv("PYTHONPATH"); old != "" {
		path = old + string(os.PathListSeparator) + path
	}
	cmd.Env = slices.Concat(os.Environ(), env, []string{"PYTHONPATH=" + path})
	return answer(cmd, stderr)
}

// AskWorker is Ask for the application of a worker process. It is nil for a worker that is
// none of Celery's.
func AskWorker(ctx context.Context, stderr io.Writer, command []string, dir string, env []string) (*App, error) {
	args := slices.Clone(command)
	at := slices.Index(args, "magne_actors.celery") + 1
	if at == 0 || at == len(args) || args[at] != "worker" {
		return nil, nil
	}
	args[at] = "inspect"
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, env
	return answer(cmd, stderr)
}

// answer runs a command that prints an App.
func answer(cmd *exec.Cmd, stderr io.Writer) (*App, error) {
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, exit.UsageError(err, "the application needs Python: activate its virtual environment, or install python3")
	}
	app := new(App)
	if decoding := json.Unmarshal(bytes.TrimSpace(out), app); decoding != nil {
		if err != nil {
			return nil, fmt.Errorf("%s: %w", strings.Join(cmd.Args, " "), err)
		}
		return nil, fmt.Errorf("%s has answered with something else than what it knows of the application: %w", strings.Join(cmd.Args, " "), decoding)
	}
	if app.Error != "" {
		return nil, exit.UsageError(errors.New(app.Error), "%s", app.Do)
	}
	return app, nil
}
