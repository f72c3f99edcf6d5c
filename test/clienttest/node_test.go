package clienttest_test

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestNodeSender runs testdata/sender.js against a broker that has no delay queues yet.
// MAGNE_TEST_BURST sets how many delayed jobs it sends concurrently.
func TestNodeSender(t *testing.T) {
	t.Parallel()
	modules, certs := amqplib(t), t.TempDir()
	hash, err := embedded.HashPassword("grün")
	if err != nil {
		t.Fatal(err)
	}
	limits := embedded.Limits{Handshake: testenv.Timeout} // on a busy machine, checking the password can take 10 s
	b, err := embedded.Open(embedded.Options{Users: map[string]embedded.Hash{"ada": hash}, Limits: limits})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	serve := func(config *tls.Config) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		if config != nil {
			l = tls.NewListener(l, config)
		}
		go func() { _ = b.Serve(context.Background(), l) }() // ends with Close
		return "ada:gr%C3%BCn@" + l.Addr().String() + "/"
	}
	env := append(sdks(t), "NODE_PATH="+modules, "BROKER=amqp://"+serve(nil), "TLS_BROKER=amqps://"+serve(requireClientCertificate(t, certs)),
		"CERTS="+certs, "BURST="+cmp.Or(os.Getenv("MAGNE_TEST_BURST"), "2500"))
	succeed(t, ".", env, "node", "testdata/sender.js")
}

// succeed runs a command in dir, and fails the test if the command fails.
func succeed(t *testing.T, dir string, env []string, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 9*testenv.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// requireClientCertificate writes a self-signed cert.pem for the name "broker" and its key.pem into dir.
// It returns the configuration of a server that presents this certificate and requires it from clients.
func requireClientCertificate(t *testing.T, dir string) *tls.Config {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"broker"}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	template.Subject.CommonName = "broker"
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	for name, text := range map[string][]byte{"cert.pem": certificate, "key.pem": pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(certificate)
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, ClientCAs: trusted, ClientAuth: tls.RequireAndVerifyClientCert}
}
