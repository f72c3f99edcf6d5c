package database

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

func TestSQLite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a b%20#c.db")
	journal := func(o Options) (mode string, err error) {
		db, err := Open("sqlite:"+path, o)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		err = db.QueryRowContext(t.Context(), "PRAGMA journal_mode").Scan(&mode)
		return mode, err
	}
	if _, err := journal(Options{Existing: true}); err == nil {
		t.Error("an application's missing file was created")
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if mode, err := journal(Options{Existing: true}); mode != "delete" {
		t.Errorf("journal mode of an application's file: got %q, %v, want delete", mode, err)
	}
	if mode, err := journal(Options{}); mode != "wal" {
		t.Errorf("journal mode: got %q, %v, want wal", mode, err)
	}
}

func TestErrorsHideThePassword(t *testing.T) {
	socket := "host=" + t.TempDir() // nothing listens there
	for _, raw := range []string{
		"postgres://u:hunter2@/db?" + socket,
		"postgres://u@/db?password=hunter2&" + socket,
		"postgres://u:hunter2@/db?sslmode=maybe&" + socket,
		"postgres://u:hunter2%zz@/db?" + socket,
		"postgres://u:x@hunter2@/db?" + socket,
		"postgres://u:1/hunter2@/db?" + socket,
		"postgres://u:1?hunter2@/db?" + socket,
		"password=hunter2 " + socket,
		"sqlite://u:hunter2@/db",
	} {
		db, err := Open(raw, Options{})
		if err == nil {
			err = db.PingContext(t.Context())
			db.Close()
		}
		if err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error without the password", raw, err)
		}
	}
}

func TestConnectErrorNamesEachCauseOnce(t *testing.T) {
	refused := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	config, err := pgx.ParseConfig("postgres://u@127.0.0.1/db?sslmode=prefer")
	if err != nil {
		t.Fatal(err)
	}
	config.DialFunc = refused
	_, err = (&postgresConnector{Connector: stdlib.GetConnector(*config)}).Connect(t.Context())
	if !errors.Is(err, syscall.ECONNREFUSED) || strings.Count(err.Error(), "refused") != 1 || strings.Contains(err.Error(), "\n") {
		t.Errorf("got %q, want one line that says refused once", err)
	}
}

func TestShouldShrink(t *testing.T) {
	for _, c := range []struct {
		free, used, unused int64
		want               bool
	}{{6, 1, 80, true}, {6, 4, 80, false}, {6, 1, 2, false}, {40, 1, 80, false}} {
		if got := shouldShrink(c.free<<20, c.used<<20, c.unused<<20); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestHostaddrReplacesOnlyTheLookup(t *testing.T) {
	config, err := postgresConfig("postgres://localhost/jobs?hostaddr=127.0.0.7&sslmode=verify-full&schema=public")
	if err != nil {
		t.Fatal(err)
	}
	addresses, err := config.LookupFunc(t.Context(), config.Host)
	if strings.Join(addresses, " ") != "127.0.0.7" || config.TLSConfig.ServerName != "localhost" || len(config.RuntimeParams) != 1 {
		t.Errorf("got %v, %v, the TLS name %q and the parameters %v", addresses, err, config.TLSConfig.ServerName, config.RuntimeParams)
	}
}

// Anybody can get a certificate that the system trusts, so only the host name identifies the server then.
func TestVerifyCAWithoutARootCertificateChecksTheHostName(t *testing.T) {
	config, err := postgresConfig("postgres://db.example.org/jobs?sslmode=verify-ca&sslrootcert=")
	if err != nil {
		t.Fatal(err)
	}
	other := httptest.NewTLSServer(nil)
	defer other.Close()
	err = config.TLSConfig.VerifyPeerCertificate([][]byte{other.Certificate().Raw}, nil)
	if !errors.As(err, new(x509.HostnameError)) {
		t.Errorf("got %v, want an error about the host name", err)
	}
}
