package amqp

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/broker"
)

// Dialer opens sessions to RabbitMQ 3.10 or later, or to another broker that implements AMQP 0-9-1
// with RabbitMQ's extensions. Only URL is required. A Dialer is safe for concurrent use as long as
// its fields are not modified.
type Dialer struct {
	// URL is amqp://user:password@host:port/vhost, or amqps:// for TLS. Special characters must be
	// percent-encoded. The URL never appears in an error or a log.
	URL string
	// URLs, if not empty, replaces URL with a list of equivalent brokers, such as the nodes of a
	// cluster. Dial tries them one at a time in random order. The session stays with the first broker
	// that accepts it.
	URLs []string
	// Rotation, if not nil, makes Dial try the previous session's broker after all the others.
	Rotation *Rotation
	// ConnectionName is the name that the broker's tools show for the connections, with "consume" or
	// "publish" appended. Default: the program's name and pid.
	ConnectionName string
	// Heartbeat is the AMQP heartbeat interval, in whole seconds. A peer that sends nothing for one
	// and a half intervals is considered dead. Default: 10 s.
	Heartbeat time.Duration
	// WriteTimeout is how long a write to the broker may make no progress before the connection is
	// closed. Default: Heartbeat.
	WriteTimeout time.Duration
	// TLS configures amqps connections. Default: TLS 1.3 with the system's root certificates, or with
	// the files named in the URL's query (cacertfile, certfile, keyfile).
	TLS *tls.Config
	// RootCAs, if not nil, returns the certificate authorities for each connection, in place of those
	// of TLS.
	RootCAs func() (*x509.CertPool, error)
	// RequireTLS rejects any URL whose scheme is not amqps.
	RequireTLS bool
	// Login, if not nil, is called for each connection to get the user and password, which override
	// those in URL. This lets credentials change while the program runs.
	Login func(ctx context.Context) (user, password string, err error)
	// External authenticates with the client certificate (SASL EXTERNAL) instead of a password.
	// RabbitMQ needs the plugin rabbitmq_auth_mechanism_ssl for this, and EXTERNAL in its
	// auth_mechanisms.
	External bool
	// ExternalUser is the user name that the broker derives from the client certificate. It is used
	// for messages that carry their sender's user id.
	ExternalUser string
	// OneConnection makes a session use a single connection for consuming and publishing. It suits a
	// program that does only one of the two. If the broker blocks publishers, settlements on that
	// connection are blocked too.
	OneConnection bool
	// ChannelSpan is the number of unsettled deliveries per AMQP channel. A larger prefetch count is
	// spread over up to 128 channels. RabbitMQ scans a channel's list of unsettled deliveries for
	// every out-of-order ack, so a long list makes it slow. Default: 1000.
	ChannelSpan int
	// PublishWindow is the maximum number of unconfirmed publications. Default: 1000.
	PublishWindow int
	// ConfirmTimeout is how long to wait for a confirm while the broker is not blocking publishers.
	// After that, the channel is abandoned and its unconfirmed publications fail with
	// broker.ErrUnknown. Default: 30 s.
	ConfirmTimeout time.Duration
	// NetDial replaces net.Dialer for opening the network connection, for example to reach a broker
	// in this process or to use a proxy. address is the host and port from URL.
	NetDial func(ctx context.Context, network, address string) (net.Conn, error)
	// Product, if not empty, is the product name that the broker must report, or Dial fails. Use it
	// when a different broker could be listening at the address.
	Product string
	// DataDir, if it exists, makes Dial fail with ErrProduct at an embedded broker that announces another
	// directory of this machine.
	DataDir string
	// Logger receives warnings that are not reported as errors. Default: no logging.
	Logger *slog.Logger
}

var _ broker.Dialer = Dialer{}

// oldest is the oldest supported RabbitMQ release, as major and minor version.
var oldest = [2]int{3, 10}

func (d Dialer) withDefaults() Dialer {
	d.ConnectionName = cmp.Or(d.ConnectionName, fmt.Sprintf("%s[%d]", filepath.Base(os.Args[0]), os.Getpid()))
	d.Heartbeat = cmp.Or(d.Heartbeat, 10*time.Second)
	d.WriteTimeout = cmp.Or(d.WriteTimeout, d.Heartbeat)
	d.ChannelSpan = cmp.Or(d.ChannelSpan, defaultSpan)
	d.PublishWindow = cmp.Or(d.PublishWindow, 1000)
	d.ConfirmTimeout = cmp.Or(d.ConfirmTimeout, 30*time.Second)
	d.Logger = cmp.Or(d.Logger, slog.New(slog.DiscardHandler))
	if d.NetDial == nil {
		d.NetDial = new(net.Dialer).DialContext
	}
	return d
}

// validate returns all errors in the Dialer's fields.
func (d Dialer) validate() error {
	var errs []error
	check := func(ok bool, text string) {
		if !ok {
			errs = append(errs, errors.New("amqp: "+text))
		}
	}
	check(d.Heartbeat >= time.Second, "Heartbeat must be at least 1 s")
	check(d.WriteTimeout > 0, "WriteTimeout must be positive")
	check(d.ChannelSpan > 0, "ChannelSpan must be positive")
	check(d.PublishWindow > 0, "PublishWindow must be positive")
	check(d.ConfirmTimeout > 0, "ConfirmTimeout must be positive")
	for _, text := range d.urls() {
		if u, err := parse(text); err != nil {
			errs = append(errs, err)
		} else {
			check(!d.RequireTLS || u.Scheme == "amqps", "TLS is required, and the URL does not begin with amqps://")
		}
	}
	return errors.Join(errs...)
}

// Validate checks the fields of d without connecting. It returns the error that Dial would return for
// them.
func (d Dialer) Validate() error { return d.withDefaults().validate() }

// Dial implements [broker.Dialer]. It opens the connection for consuming. Unless OneConnection is
// set, the first Publish opens a second connection for publishing.
//
// RabbitMQ can close the socket without a reply a few seconds after a wrong password. If the socket
// closes during the login, Dial therefore tries once more. If it closes again, the error wraps
// [broker.ErrDenied].
func (d Dialer) Dial(ctx context.Context) (broker.Session, error) {
	d = d.withDefaults()
	role := "consume"
	if d.OneConnection {
		role = "session"
	}
	d, l, err := d.open(ctx, role, true)
	if err != nil {
		return nil, err
	}
	return newSession(d, l), nil
}

// Single implements [broker.SingleDialer].
func (d Dialer) Single(purpose string, heartbeat, confirm time.Duration) broker.Dialer {
	d = d.withDefaults()
	d.ConnectionName += " " + purpose
	d.OneConnection = true
	d.Heartbeat = min(d.Heartbeat, heartbeat)
	d.ConfirmTimeout = confirm
	if d.Rotation != nil {
		d.Rotation = new(Rotation) // do not share the failover history with the other sessions
	}
	return d
}

// errLoginClosed means that the broker closed the connection during the login without giving a
// reason.
var errLoginClosed = errors.New("the broker closed the connection during the login (wrong user or password?)")

// where returns the broker's address and virtual host for error messages, without credentials.
func (d Dialer) where() string {
	u, err := parse(d.URL)
	if err != nil {
		return "the broker"
	}
	return u.address() + " vhost " + strconv.Quote(u.Vhost)
}

// address returns the URL without the user, password and query.
func (d Dialer) address() string {
	u, err := parse(d.URL)
	if err != nil {
		return ""
	}
	shown := url.URL{Scheme: u.Scheme, Host: u.address()}
	if u.Vhost != "/" {
		shown.Path = "/" + u.Vhost
	}
	return shown.String()
}

// connection is an AMQP connection together with its socket.
type connection struct {
	*amqp091.Connection
	user   string // the user that logged in
	socket *coalescer
	in     *receiver
	closed chan *amqp091.Error   // capacity 1; amqp091-go sends on it and closes it
	blocks chan amqp091.Blocking // amqp091-go sends on it and closes it
	block  atomic.Pointer[block] // non-nil while the broker blocks the connection
}

func (l *connection) isRabbitMQ() bool { return l.Properties["product"] == rabbitMQ }

// block records a connection.blocked notification.
type block struct {
	reason string
	since  time.Time
}

// noteBlocking records connection.blocked or connection.unblocked. The write timeout is suspended
// while the connection is blocked, because the broker does not read then.
func (l *connection) noteBlocking(b amqp091.Blocking) {
	l.socket.setPeerBlocked(b.Active)
	switch {
	case !b.Active:
		l.block.Store(nil)
	case l.block.Load() == nil:
		l.block.Store(&block{b.Reason, time.Now()})
	}
}

// connect opens one connection to d.URL, with role appended to its name. It blocks until the
// handshake is done or ctx ends, for at most 30 s, or 10 s if there are other URLs to try.
func (d Dialer) connect(ctx context.Context, role string) (*connection, error) {
	timeout := dialTimeout
	if len(d.URLs) > 1 {
		timeout = failoverDialTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	u, err := parse(d.URL)
	if err != nil {
		return nil, err
	}
	login, err := d.login(ctx, u)
	if err != nil {
		return nil, err
	}
	var (
		socket  *coalescer
		filter  *headerFilter
		in      *receiver
		release func() bool
	)
	config := amqp091.Config{
		Heartbeat: d.Heartbeat,
		SASL:      login,
		// Each dial needs its own table, because amqp091-go modifies it.
		Properties: amqp091.Table{"product": "magne-actors", "connection_name": d.ConnectionName + " " + role},
		Dial: func(network, _ string) (net.Conn, error) {
			c, err := d.NetDial(ctx, network, u.address())
			if err != nil {
				return nil, err
			}
			socket = newCoalescer(c, d.WriteTimeout)
			// amqp091-go takes no context, so interrupt its handshake by closing the socket.
			release = context.AfterFunc(ctx, socket.abort)
			secured, err := d.secure(ctx, socket, u)
			filter = newHeaderFilter(secured)
			in = newReceiver(filter)
			return in, err
		},
	}
	conn, err := amqp091.DialConfig(u.plain, config)
	if release != nil && !release() && err == nil {
		err = context.Cause(ctx)
	}
	if err == nil {
		err = d.supported(conn.Properties)
	}
	if err != nil {
		if socket != nil {
			socket.abort()
		}
		return nil, withoutSecrets(markAlert(explainWrongPort(u, dialError(ctx, err))), login)
	}
	filter.frame.Store(int64(conn.Config.FrameSize))
	closed := conn.NotifyClose(make(chan *amqp091.Error, 1))
	blocks := conn.NotifyBlocked(make(chan amqp091.Blocking, 16))
	return &connection{Connection: conn, user: d.userOf(u, login), socket: socket, in: in, closed: closed, blocks: blocks}, nil
}

// dialError wraps the error of a failed handshake with the matching sentinel error.
func dialError(ctx context.Context, err error) error {
	reply, isReply := errors.AsType[*amqp091.Error](err)
	switch {
	case isReply && reply == amqp091.ErrSASL:
		return fmt.Errorf("%w: %w", broker.ErrDenied, errMechanism)
	case ctx.Err() != nil:
		return &taggedError{context.Cause(ctx), broker.ErrUnreachable}
	case isDenied(err):
		denied := fmt.Errorf("%w: %w", broker.ErrDenied, toReplyError(reply))
		if reply.Code == amqp091.NotAllowed {
			return &taggedError{denied, broker.ErrVhost}
		}
		return denied
	case isReply && !reply.Server && reply.Code == amqp091.AccessRefused:
		return errLoginClosed
	case isReply && reply.Server:
		return toReplyError(reply)
	case errors.Is(err, io.EOF), isReply && isDisconnect(reply):
		// This is not ErrUnreachable, because a running broker does the same at its connection limit.
		return &taggedError{fmt.Errorf("the connection was closed during the handshake: %w", err), io.ErrUnexpectedEOF}
	}
	if _, ok := errors.AsType[net.Error](err); ok { // connection refused, no route, no such host, or a timeout
		return &taggedError{err, broker.ErrUnreachable}
	}
	return err
}

// isDisconnect reports whether the peer has closed or reset the socket. amqp091-go keeps only the text of that error.
// If a write fails first, the coalescer closes the socket, and the read fails with net.ErrClosed.
func isDisconnect(reply *amqp091.Error) bool {
	return reply == amqp091.ErrClosed || slices.ContainsFunc([]error{io.EOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed}, func(cause error) bool {
		return strings.HasSuffix(reply.Reason, cause.Error())
	})
}

// ErrProduct means that the broker's product name differs from Dialer.Product.
var ErrProduct = errors.New("another broker than expected listens there")

// supported returns an error if the broker is not d.Product, or is a RabbitMQ release that is too
// old. The versions of other products are not checked.
func (d Dialer) supported(server amqp091.Table) error {
	product, _ := server["product"].(string)
	version, _ := server["version"].(string)
	if d.Product != "" && product != d.Product {
		return fmt.Errorf("%w: %q, want %q", ErrProduct, product, d.Product)
	}
	if theirs, _ := server["data_dir"].(string); areDifferentDirs(theirs, d.DataDir) {
		return fmt.Errorf("%w: it belongs to the project with the data directory %q", ErrProduct, theirs)
	}
	if product == rabbitMQ && !atLeast(version, oldest) {
		return fmt.Errorf("RabbitMQ %q is too old, need %d.%d or later", version, oldest[0], oldest[1])
	}
	return nil
}

func areDifferentDirs(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && !os.SameFile(x, y)
}

const rabbitMQ = "RabbitMQ"

// atLeast reports whether version is the given major and minor release or a later one. A part of the
// version that is not a number counts as 0.
func atLeast(version string, release [2]int) bool {
	var have [2]int
	for i, part := range strings.SplitN(version, ".", 3) {
		if i < len(have) {
			have[i], _ = strconv.Atoi(part)
		}
	}
	return slices.Compare(have[:], release[:]) >= 0
}

// close closes the connection gracefully. It closes the socket after about two seconds at the latest,
// or immediately when ctx ends.
func (l *connection) close(ctx context.Context) {
	const timeout = 2 * time.Second
	l.socket.setPeerBlocked(false)
	closed := make(chan struct{})
	// Goroutines: runs CloseDeadline, which can return later than its deadline. It exits once the
	// socket is closed below.
	go func() {
		defer close(closed)
		// Close would never time out. An error means that the connection is already closed.
		_ = l.CloseDeadline(time.Now().Add(timeout))
	}()
	t := time.NewTimer(timeout)
	defer t.Stop()
	select {
	case <-closed:
	case <-t.C:
	case <-ctx.Done():
	}
	l.socket.abort()
}

// cause returns the reason why the connection ended, given amqp091-go's close notification. It
// returns nil if the client closed the connection itself.
func (l *connection) cause(reply *amqp091.Error) error {
	if err := l.socket.failure(); err != nil {
		lost := fmt.Errorf("amqp: connection lost: %w", err)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return &taggedError{lost, broker.ErrSilent}
		}
		return lost
	}
	switch {
	case reply == nil:
		return nil
	case reply.Server:
		return fmt.Errorf("amqp: connection lost: %w", toReplyError(reply))
	}
	lost := fmt.Errorf("amqp: connection lost: %s", errorText(reply))
	// amqp091-go reports a heartbeat timeout only as text, so compare the text.
	if strings.HasSuffix(reply.Reason, os.ErrDeadlineExceeded.Error()) {
		return &taggedError{lost, broker.ErrSilent}
	}
	return lost
}
