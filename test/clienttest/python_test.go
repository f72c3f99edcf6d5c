package clienttest_test

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestPythonAsync sends many delayed jobs at once, makes 1,000 concurrent calls, and sends a batch
// of which only a part has a queue. The embedded broker is new, so it has no delay queues yet.
// MAGNE_TEST_JOBS sets the number of delayed jobs.
func TestPythonAsync(t *testing.T) {
	const want = `{
		"delayed": true,
		"calls": {"replies before": 0, "own replies": true, "headers": {"tenant": "acme"}},
		"partly": ["a", "Unroutable", "Unroutable", "d", "a", "d"]
	}`
	client := func(env, count string) func(*testing.T, string, string) any {
		return func(t *testing.T, url, queue string) any {
			return script(t, sdks(t), testenv.Conda(t, env, "python3"), "-B", "testdata/jobs_async.py", url, queue, cmp.Or(os.Getenv("MAGNE_TEST_JOBS"), count))
		}
	}
	t.Run("embedded", func(t *testing.T) { check(t, want, client("python-old", "1200"), serveEmbedded(t)) })
	t.Run("rabbitmq", func(t *testing.T) { check(t, want, client("python-new", "100"), testenv.RabbitMQ(t)) })
}

// TestPythonTLS runs with Debian's pika 1.2, whose own TLS options do not verify the broker.
func TestPythonTLS(t *testing.T) {
	needModule(t, "pika")
	file, certificate := pythonCertificate(t)
	other, _ := pythonCertificate(t)
	clients := x509.NewCertPool()
	clients.AddCert(certificate.Leaf)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		Certificates: []tls.Certificate{certificate}, ClientCAs: clients, ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS13,
	})
	if err != nil {
		t.Fatal(err)
	}
	b, err := embedded.Open(embedded.Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = b.Serve(context.Background(), l) }() // ends with Close
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	check(t, `{
		"options": "Unroutable", "asyncio": "Unroutable", "query": "Unroutable",
		"other authority": "Unsent: certificate verify failed", "other name": "Unsent: certificate verify failed",
		"other authority, pika's syntax": "Unsent: certificate verify failed",
		"no client certificate": "Unsent", "missing file": "Unsent: cannot read"
	}`, func(t *testing.T, url, _ string) any {
		return script(t, sdks(t), python, "-B", "testdata/jobs_tls.py", url, file, other)
	}, "amqps://"+l.Addr().String()+"//")
}

// pythonCertificate writes a self-signed certificate for broker.test and its key to one file.
func pythonCertificate(t *testing.T) (string, tls.Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "broker.test"}, DNSNames: []string{"broker.test"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
	}
	der, certErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})...)
	certificate, pairErr := tls.X509KeyPair(text, text)
	file := filepath.Join(t.TempDir(), "certificate.pem")
	if err := errors.Join(certErr, keyErr, pairErr, os.WriteFile(file, text, 0o600)); err != nil {
		t.Fatal(err)
	}
	return file, certificate
}
