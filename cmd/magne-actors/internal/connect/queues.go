package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/admin/management"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// Queue describes a queue. Unknown fields are nil or empty: AMQP reports only the name and the
// numbers of ready messages and consumers.
type Queue struct {
	Name      string `json:"name"`
	Ready     *int   `json:"ready"`
	Unacked   *int   `json:"unacked"`
	Consumers *int   `json:"consumers"`

	Type       string         `json:"type,omitempty"`
	State      string         `json:"state,omitempty"`
	Durable    *bool          `json:"durable,omitempty"`
	AutoDelete *bool          `json:"auto_delete,omitempty"`
	Exclusive  *bool          `json:"exclusive,omitempty"`
	Arguments  map[string]any `json:"arguments,omitempty"`
}

// ErrCannotList means that the queues cannot be listed, because neither a management API nor a
// control socket is available.
var ErrCannotList = errors.New("AMQP cannot list the queues of a broker")

// All lists all queues. It uses the control socket for an embedded broker and the management API for
// RabbitMQ.
func (q *Broker) All(ctx context.Context) ([]Queue, error) {
	switch {
	case q.ListsBySocket():
		return q.fromSocket(ctx, q.Flags.Socket)
	case q.ManagementURL() != "":
		return q.fromManagement(ctx)
	case q.File != nil && q.File.Broker.IsEmbedded():
		return q.fromSocket(ctx, "")
	}
	return nil, ErrCannotList
}

// ManagementURL returns the URL of RabbitMQ's management API, or "" if none is configured.
func (q *Broker) ManagementURL() string {
	return cmp.Or(q.Flags.management, q.settings.Management.Reveal())
}

// ListsBySocket reports whether the control socket lists the queues, even if there is a management API. An
// instance can list only those of its embedded broker.
func (q *Broker) ListsBySocket() bool {
	return q.Flags.Socket != "" && (q.File == nil || q.File.Broker.IsEmbedded())
}

// API returns a client for the management API, and the virtual host to query.
func (q *Broker) API(ctx context.Context) (c *management.Client, vhost string, err error) {
	if c, err = management.New(q.ManagementURL()); err != nil {
		return nil, "", exit.UsageError(err, "--management or broker.management names the API")
	}
	u, err := url.Parse(q.Dialer.URL)
	if err != nil {
		return nil, "", BadURL()
	}
	if !c.HasUser() {
		user := u.User.Username()
		password, inURL := u.User.Password()
		wouldExposePassword := u.Scheme == "amqps" && !strings.HasPrefix(q.ManagementURL(), "https://")
		if !inURL && q.Dialer.Login != nil && !wouldExposePassword {
			if user, password, err = q.Dialer.Login(ctx); err != nil {
				return nil, "", exit.UsageError(err, "check broker.auth, which has the login for the management API")
			}
		}
		c = c.As(user, password)
	}
	c.CAFile = cmp.Or(q.settings.TLS.CAFile, u.Query().Get("cacertfile"))
	return c, q.Vhost(), nil
}

func (q *Broker) fromManagement(ctx context.Context) ([]Queue, error) {
	c, vhost, err := q.API(ctx)
	if err != nil {
		return nil, err
	}
	list, err := c.Queues(ctx, vhost)
	if err != nil {
		return nil, exit.Failed(exit.CodeUnreachable, err, "%s", managementAdvice(err))
	}
	all := make([]Queue, len(list))
	for i, m := range list {
		all[i] = Queue{
			Name: m.Name, Ready: m.Ready, Unacked: m.Unacked, Consumers: m.Consumers, Type: m.Type, State: m.State,
			Durable: &m.Durable, AutoDelete: &m.AutoDelete, Exclusive: &m.Exclusive, Arguments: m.Arguments,
		}
	}
	return all, nil
}

func managementAdvice(err error) string {
	if errors.Is(err, management.ErrDenied) {
		return "put a user with the tag monitoring, and its password, into the URL in --management or broker.management.\n" +
			"  If the broker uses TLS, the login in broker.auth is sent only to an https:// address"
	}
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return "the API's URL needs a host name that is in its certificate; name a private authority in broker.tls.ca_file or SSL_CERT_FILE"
	}
	return "--management or broker.management names the API, without /api; on the broker, `rabbitmq-plugins enable rabbitmq_management` switches it on"
}

// fromSocket gets the queues from the process that runs the embedded broker. If socket is empty, it
// tries the default sockets of the commands run and broker.
func (q *Broker) fromSocket(ctx context.Context, socket string) ([]Queue, error) {
	var status brokerStatus
	var err error
	if socket != "" {
		err = control.Client{Socket: socket}.Broker(ctx, &status)
	} else {
		_, err = FindEmbedded(ctx, q.File, &status)
	}
	if err != nil {
		return nil, exit.Failed(exit.CodeUnreachable, err, "--socket names the control socket of `magne-actors run` or `magne-actors broker`")
	}
	return status.Queues, nil
}

// brokerStatus is the part of an embedded broker's status that the commands use.
type brokerStatus struct {
	Dir    string  `json:"dir"`
	Queues []Queue `json:"queues"`
}

// SoloSocket returns the control socket of a standalone broker (`magne-actors broker`) with this data
// directory.
func SoloSocket(dir string) string { return filepath.Join(dir, "broker.sock") }

// FindEmbedded reads the status of the embedded broker of f into status, and returns the socket that
// responded. It tries the default sockets of the commands run and broker, and ignores a broker with
// another data directory.
func FindEmbedded(ctx context.Context, f *config.File, status any) (socket string, err error) {
	dir, err := filepath.Abs(f.Broker.Embedded.Dir)
	if err != nil {
		return "", fmt.Errorf("find the embedded broker: %w", err)
	}
	var errs []error
	instance, _ := FindInstance(ctx, f) // the data directory identifies the right broker
	for _, socket := range []string{instance.Socket, SoloSocket(f.Broker.Embedded.Dir)} {
		var who brokerStatus
		err := control.Client{Socket: socket}.Broker(ctx, &who)
		if err == nil && who.Dir != dir && !workdir.Same(who.Dir, dir) && !isLibrary(ctx, f, socket) {
			err = fmt.Errorf("control: socket %q: %w with the directory %s", socket, control.ErrNoBroker, dir)
		}
		if err == nil {
			return socket, control.Client{Socket: socket}.Broker(ctx, status)
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}

// isLibrary reports whether the command has no configuration file and the socket is that of a Go program,
// which chooses its data directory in its code.
func isLibrary(ctx context.Context, f *config.File, socket string) bool {
	if _, err := os.Stat(f.Path()); err == nil {
		return false
	}
	c, err := control.Client{Socket: socket}.Configuration(ctx)
	return err == nil && c.Library
}

// Vhost returns the virtual host in the broker's URL.
func (q *Broker) Vhost() string {
	u, err := url.Parse(q.Dialer.URL)
	if err != nil || strings.Trim(u.Path, "/") == "" {
		return "/"
	}
	return strings.TrimPrefix(u.Path, "/")
}

// Where returns the broker's address without user and password.
func (q *Broker) Where() string {
	if q.File != nil && (len(q.Dialer.URLs) > 0 || q.File.Broker.URL.Reveal() == q.Dialer.URL || q.Dialer.Product != "") {
		return q.File.Broker.Address()
	}
	return WithoutLogin(q.Dialer.URL)
}
