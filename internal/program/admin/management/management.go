package management

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"time"
)

// ErrDenied means that the API rejected the login, or that the user lacks a permission.
var ErrDenied = errors.New("the management API refused the login, or the user lacks a permission")

const (
	timeout     = 10 * time.Second // for a whole request
	maxResponse = 256 << 20        // the largest response in bytes, enough for about 100,000 queues
)

// Queue describes a queue. Its counts are nil for the first few seconds after the queue is declared.
type Queue struct {
	Name       string         `json:"name"`
	Type       string         `json:"type"`
	State      string         `json:"state"`
	Durable    bool           `json:"durable"`
	AutoDelete bool           `json:"auto_delete"`
	Exclusive  bool           `json:"exclusive"`
	Arguments  map[string]any `json:"arguments"`
	Ready      *int           `json:"messages_ready"`
	Unacked    *int           `json:"messages_unacknowledged"`
	Consumers  *int           `json:"consumers"`
}

// Client sends requests to one management API. Create it with [New].
type Client struct {
	// CAFile is an optional PEM file of certificate authorities. They are trusted in addition to the
	// system's, because a proxy with a public certificate may serve the API.
	CAFile string

	base           url.URL
	user, password string
}

// New returns a Client for a URL such as http://guest:guest@127.0.0.1:15672/. Its error omits the
// URL, which may contain a password.
func New(address string) (*Client, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("management: invalid URL: write http://user:password@host:15672/, with special characters percent-encoded")
	}
	c := &Client{base: url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}}
	if u.User != nil {
		c.user = u.User.Username()
		c.password, _ = u.User.Password()
	}
	return c, nil
}

// HasUser reports whether the URL contained a user name.
func (c *Client) HasUser() bool { return c.user != "" }

// As returns a Client that logs in as user.
func (c *Client) As(user, password string) *Client {
	return &Client{CAFile: c.CAFile, base: c.base, user: user, password: password}
}

// Queues returns all queues of a virtual host, sorted by name.
func (c *Client) Queues(ctx context.Context, vhost string) ([]Queue, error) {
	var queues []Queue
	_, err := c.get(ctx, &queues, vhost, "queues", vhost)
	return queues, err
}

// get requests a path and decodes the JSON response into v. vhost is used only in error messages. It
// returns the server's time from the Date header, or zero if there is none.
func (c *Client) get(ctx context.Context, v any, vhost string, path ...string) (clock time.Time, err error) {
	return c.request(ctx, http.MethodGet, nil, v, vhost, path)
}

// request is like get, with any method and a JSON body.
func (c *Client) request(ctx context.Context, method string, body []byte, v any, vhost string, path []string) (clock time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	at := c.base.JoinPath("api")
	for _, p := range path {
		at = at.JoinPath(url.PathEscape(p))
	}
	at.RawQuery = url.Values{"sort": {"name"}}.Encode()
	req, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(body))
	if err != nil {
		return clock, fmt.Errorf("management: make request: %w", err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.SetBasicAuth(c.user, c.password)
	transport, err := c.transport()
	if err != nil {
		return clock, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return clock, fmt.Errorf("management: request to %s: %w", c.base.Host, err)
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusCreated, http.StatusNoContent:
		return clock, nil
	case http.StatusUnauthorized, http.StatusForbidden:
		return clock, fmt.Errorf("management: request to %s: %w", c.base.Host, ErrDenied)
	case http.StatusNotFound:
		return clock, fmt.Errorf("management: request to %s: no virtual host %q, or no management API there", c.base.Host, vhost)
	default:
		return clock, fmt.Errorf("management: request to %s: unexpected status %s", c.base.Host, resp.Status)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(v); err != nil {
		return clock, fmt.Errorf("management: invalid response from %s: %w", c.base.Host, err)
	}
	clock, _ = http.ParseTime(resp.Header.Get("Date"))
	return clock, nil
}

func (c *Client) transport() (*http.Transport, error) {
	t := &http.Transport{DisableKeepAlives: true, Proxy: http.ProxyFromEnvironment}
	if c.CAFile == "" || c.base.Scheme != "https" {
		return t, nil
	}
	pem, err := os.ReadFile(c.CAFile)
	if err != nil {
		return nil, fmt.Errorf("management: read the certificate authorities: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(bytes.TrimPrefix(pem, []byte("\ufeff")))
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	return t, nil
}
