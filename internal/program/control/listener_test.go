package control

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// crowded has many clients send one request and stay connected. It waits until the server keeps at most
// limit connections. The server's idle timeout is longer than that wait.
func crowded(t *testing.T, address, path string, code int, limit int64) {
	t.Helper()
	const clients = 3 * maxConns
	conns := make([]net.Conn, clients)
	for i := range conns {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: test\r\n\r\n", path)
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil || answer.StatusCode != code {
			t.Fatalf("client %d: got %v, %v, want %d", i, answer, err, code)
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		_ = answer.Body.Close()
		conns[i] = conn
	}
	var kept atomic.Int64
	kept.Store(clients)
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for _, conn := range conns {
		all.Go(func() {
			if _, err := conn.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
				kept.Add(-1)
			}
		})
	}
	testenv.Eventually(t, fmt.Sprintf("at most %d connections are open", limit), func() (bool, any) {
		return kept.Load() <= limit, kept.Load()
	})
}

// TestManyClients: those that stay do not take all descriptors, everybody gets an answer,
// and who has no token does not stay at all.
func TestManyClients(t *testing.T) {
	address, _ := overTCP(t, TCP{Address: "127.0.0.1:0", Token: token}, Source{Tree: sampleTree})
	crowded(t, address, "/livez", http.StatusUnauthorized, 0)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	go func() {
		_ = AnswerOn(t.Context(), l, &http.Server{Handler: newHandler(t.Context(), Source{Tree: sampleTree})}, log)
	}()
	crowded(t, l.Addr().String(), "/livez", http.StatusOK, maxConns/2+1)
}

// TestSilentClients checks that clients that send nothing count towards the limit of connections.
func TestSilentClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := make(pipeListener)
		ctx, stop := context.WithCancel(t.Context())
		var server sync.WaitGroup
		server.Go(func() { _ = AnswerOn(ctx, l, &http.Server{}, slog.New(slog.DiscardHandler)) })
		defer server.Wait()
		defer stop()
		for range maxConns {
			defer l.dial().Close()
		}
		begin := time.Now()
		if _, err := l.dial().Read(make([]byte, 1)); !errors.Is(err, io.EOF) || time.Since(begin) > 0 {
			t.Errorf("got %v after %v, want the connection closed at once", err, time.Since(begin))
		}
	})
}

// pipeListener accepts connections in memory, so that synctest can control their deadlines.
type pipeListener chan net.Conn

func (l pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	l <- server
	return client
}

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (l pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
