package jobstore

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/storetest"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// selfSigned returns a new certificate for the user magne and the loopback address, and its key.
func selfSigned(t *testing.T) (cert, key []byte) {
	private := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(t)
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "magne"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, private.Public(), private))(t)}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(private))(t)})
}

// TestRotation replaces the server's certificate, the client's certificate and the password. Work
// resumes only if the instances read all their files again.
func TestRotation(t *testing.T) {
	t.Parallel()
	server, dir := testenv.StartPostgres(t), t.TempDir()
	server.WriteFile("pg_hba.conf", []byte("local all all trust\nhostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-full\n"))
	rotateServer := func() (rotateClient func()) {
		serverCert, serverKey := selfSigned(t)
		clientCert, clientKey := selfSigned(t)
		password := rand.Text()
		storetest.Exec(t, storetest.Open(t, server.URL), "ALTER ROLE magne PASSWORD '"+password+"'")
		for name, data := range map[string][]byte{"server.crt": serverCert, "server.key": serverKey, "clients.crt": clientCert} {
			server.WriteFile(name, data)
		}
		server.Restart("-h", "127.0.0.1", "-c", "ssl=on", "-c", "ssl_ca_file=clients.crt")
		return func() {
			for name, data := range map[string][]byte{"ca": serverCert, "cert": clientCert, "key": clientKey, "passwords": []byte("*:*:*:magne:" + password)} {
				writeFile(t, filepath.Join(dir, name), data)
			}
		}
	}
	rotateServer()()
	apps := startBoth(t, server.URL, "rotation", func(database string) string {
		return fmt.Sprintf("postgres://magne@127.0.0.1:%s/%s?sslmode=verify-full&sslrootcert=%s/ca&sslcert=%[3]s/cert&sslkey=%[3]s/key&passfile=%[3]s/passwords", server.Port(), database, dir)
	})
	each(apps, (*application).works)
	rotateClient := rotateServer()
	each(apps, func(a *application) { a.warns("store_unavailable", "outbox_failing", "certificate") })
	rotateClient()
	each(apps, func(a *application) { a.connect(server.URL); a.works() })
}
