package requestfaults

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"regexp"
	"time"
)

// This file splits PostgreSQL's protocol into requests. The store waits for each answer before its next request, and
// has no transaction that spans several.

var (
	writesTable = regexp.MustCompile(`(INSERT INTO|UPDATE|DELETE FROM) magne_\w+`)
	readsTable  = regexp.MustCompile(`FROM magne_\w+`)
)

// readSized reads a message whose size is the 32-bit number at offset, plus extra.
func readSized(r *bufio.Reader, offset, extra int) ([]byte, error) {
	head, err := r.Peek(offset + 4)
	if err != nil {
		return nil, err
	}
	size := extra + int(binary.BigEndian.Uint32(head[offset:]))
	if size > 1<<20 { // the bytes of another protocol would read as gigabytes
		return nil, errors.New("these bytes are not a message")
	}
	m := make([]byte, size)
	_, err = io.ReadFull(r, m)
	return m, err
}

// postgresConn is a connection to the server, with the texts of its prepared statements.
type postgresConn struct {
	server   net.Conn
	answers  *bufio.Reader
	prepared map[string]string
}

// exchange sends a request, and returns the server's messages up to ReadyForQuery or the end of the connection.
func (c *postgresConn) exchange(request []byte) (answer []byte, ok bool) {
	c.server.Write(request)
	for {
		m, err := readSized(c.answers, 1, 1)
		if err != nil {
			return answer, false
		}
		answer = append(answer, m...)
		if m[0] == 'Z' {
			return answer, true
		}
	}
}

// next reads the client's messages up to Sync or Query. It also returns the statement that they execute, if any.
func (c *postgresConn) next(client *bufio.Reader) (raw []byte, statement string, err error) {
	for {
		m, err := readSized(client, 1, 1)
		if err != nil {
			return nil, "", err
		}
		raw = append(raw, m...)
		fields := bytes.SplitN(m[5:], []byte{0}, 3)
		switch m[0] {
		case 'P':
			c.prepared[string(fields[0])] = string(fields[1])
		case 'B':
			statement = c.prepared[string(fields[1])]
		case 'Q':
			return raw, string(fields[0]), nil
		case 'S':
			return raw, statement, nil
		}
	}
}

func servePostgres(p *proxy, client, server net.Conn) {
	c := &postgresConn{server, bufio.NewReader(server), map[string]string{}}
	requests := bufio.NewReader(client)
	raw, err := readSized(requests, 0, 0) // the startup message has no type
	for statement := ""; err == nil; raw, statement, err = c.next(requests) {
		sent := time.Now()
		r := request{kind: write, name: writesTable.FindString(statement), raw: raw}
		if r.name == "" {
			r = request{kind: read, name: "SELECT " + readsTable.FindString(statement), raw: raw}
		}
		plan := p.site.plan.Load()
		counted, fails := plan.see(r)
		if fails {
			plan.inject(p, client, func() { c.exchange(raw) })
			return
		}
		answer, ok := c.exchange(raw)
		if counted {
			plan.passed(r)
		}
		if _, err := client.Write(answer); err != nil || !ok {
			return
		}
		p.answered(sent)
	}
}
