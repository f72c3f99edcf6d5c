package config

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/url"
	"strings"
)

// tlsWithQuery returns broker.tls, with each missing key taken from the query of the broker's URL. A dialer
// reads that query itself only if it has no TLS configuration.
func (b *Broker) tlsWithQuery() TLS {
	t := b.TLS
	if t == (TLS{}) {
		return t
	}
	t.CAFile = cmp.Or(t.CAFile, b.queryValue("cacertfile"))
	t.ServerName = cmp.Or(t.ServerName, b.queryValue("server_name_indication"))
	if t.CertFile == "" && b.queryValue("keyfile") != "" {
		t.CertFile = b.queryValue("certfile")
		t.KeyFile = b.queryValue("keyfile")
	}
	return t
}

// queryValue returns the value that a parameter has in all of the broker's URLs, or "" if there are several.
func (b *Broker) queryValue(name string) (value string) {
	for i, address := range b.All() {
		u, err := url.Parse(address.Reveal())
		if err != nil {
			return ""
		}
		values := u.Query()[name]
		if len(values) != 1 || i > 0 && values[0] != value {
			return ""
		}
		value = values[0]
	}
	return value
}

// config returns the client's TLS configuration, or nil if nothing is set. The client certificate is
// read again for each connection, so a renewed one is used after the next reconnect.
func (t TLS) config() (*tls.Config, error) {
	if t == (TLS{}) {
		return nil, nil
	}
	c := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: t.ServerName}
	if t.MinVersion == "1.2" {
		c.MinVersion = tls.VersionTLS12
	}
	if t.CAFile != "" {
		roots, err := authorities(t.CAFile)
		if err != nil {
			return nil, err
		}
		c.RootCAs = roots
	}
	if t.CertFile != "" {
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return t.pair()
		}
	}
	return c, nil
}

// currentRoots returns a function that reads the CA file again, or nil if there is none.
func (t TLS) currentRoots() func() (*x509.CertPool, error) {
	if t.CAFile == "" {
		return nil
	}
	return func() (*x509.CertPool, error) { return authorities(t.CAFile) }
}

// pair reads the certificate and its key.
func (t TLS) pair() (*tls.Certificate, error) { return keyPair(t.CertFile, t.KeyFile) }

func keyPair(certFile, keyFile string) (*tls.Certificate, error) {
	cert, err := readFile(certFile)
	if err != nil {
		return nil, err
	}
	key, err := readFile(keyFile)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	return &pair, err
}

func authorities(file string) (*x509.CertPool, error) {
	pem, err := readFile(file)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(pem) {
		return nil, errors.New("no certificate in the file: it should be PEM, with BEGIN CERTIFICATE")
	}
	return pool, nil
}

// tls reads the files once, so that a mistake is found before the start.
func (c *checker) tls() {
	const at = "broker.tls"
	t := c.file.Broker.TLS
	r := c.read
	if t == (TLS{}) || !r.usable(at, "broker.url", "broker.urls") {
		return
	}
	if c.file.Broker.IsEmbedded() {
		r.addError(at, "this applies to broker.url, which is not set: the certificate of the embedded broker goes into broker.embedded.tls")
		return
	}
	for _, u := range c.file.Broker.All() {
		if !strings.HasPrefix(u.Reveal(), "amqps:") {
			r.addError(at, "broker.url does not begin with amqps://, so there is no TLS: change it, or remove broker.tls")
			return
		}
	}
	if _, err := t.config(); err != nil && r.usable(at+".ca_file") {
		r.addError(at+".ca_file", "%v", err)
	}
	c.pair(at, t.CertFile, t.KeyFile)
}

// pair validates a certificate and its key. It is fine for both to be unset.
func (c *checker) pair(at, certFile, keyFile string) {
	switch {
	case certFile == "" && keyFile == "", !c.read.usable(at+".cert_file", at+".key_file"):
	case keyFile == "":
		c.read.addError(at+".key_file", "missing: cert_file needs the private key that belongs to it")
	case certFile == "":
		c.read.addError(at+".cert_file", "missing: key_file needs the certificate that belongs to it")
	default:
		if _, err := keyPair(certFile, keyFile); err != nil {
			c.read.addError(at+".cert_file", "cannot use it with key_file: %v", strings.TrimPrefix(err.Error(), "tls: "))
		}
	}
}
