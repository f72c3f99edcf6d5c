package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// This file puts a delaying proxy between the workers and their servers.

// roundTrip is what the workload Distant adds to each request.
const roundTrip = 5 * time.Millisecond

// distantVariables returns env with a proxy in place of each server. The proxies stop when ctx ends.
func distantVariables(ctx context.Context, env []string) ([]string, error) {
	env = slices.Clone(env)
	for i, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if !strings.Contains(value, "://") {
			continue
		}
		u, err := url.Parse(value)
		if err != nil {
			return nil, err
		}
		network, address := takeAddress(u)
		if u.Host, err = startDelayingProxy(ctx, network, address); err != nil {
			return nil, err
		}
		env[i] = name + "=" + u.String()
	}
	return env, nil
}

// takeAddress returns where the server listens, and removes PostgreSQL's Unix socket from the URL.
func takeAddress(u *url.URL) (network, address string) {
	query := u.Query()
	switch {
	case query.Has("host"):
		address = filepath.Join(query.Get("host"), ".s.PGSQL."+query.Get("port"))
		query.Del("host")
		query.Del("port")
		query.Set("sslmode", "disable")
		u.RawQuery = query.Encode()
		return "unix", address
	case u.Port() == "": // only -url can leave it out
		return "tcp", net.JoinHostPort(u.Hostname(), "5672")
	}
	return "tcp", u.Host
}

// startDelayingProxy returns the proxy's address.
//
// Goroutines: one accepts connections until ctx ends. Those of a connection end when either side closes it.
func startDelayingProxy(ctx context.Context, network, address string) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go forward(client, network, address)
		}
	}()
	return listener.Addr().String(), nil
}

// forward delays only what the server sends. Go's timers can be a millisecond late, and a timer in each direction
// would double that error.
func forward(client net.Conn, network, address string) {
	defer client.Close()
	server, err := net.Dial(network, address)
	if err != nil {
		return // the worker reports the closed connection
	}
	go func() {
		defer server.Close()
		_, _ = io.Copy(server, client)
	}()
	copyDelayed(client, server, roundTrip)
}

// copyDelayed keeps reading while earlier data waits, so that the delay does not limit the bandwidth.
func copyDelayed(to io.Writer, from io.Reader, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if n > 0 {
				chunks <- chunk{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		if wait := time.Until(c.due); wait > 0 {
			<-time.After(wait)
		}
		_, _ = to.Write(c.data) // if the client has gone, forward closes the source
	}
}
