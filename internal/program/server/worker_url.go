package server

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"path/filepath"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/sdkenv"
)

// externalURL returns one URL for a node of the broker of f, with the login of broker.auth and the
// settings of broker.tls. It reads the password file.
func externalURL(ctx context.Context, f *config.File) (*url.URL, error) {
	d, err := f.AMQP(nil)
	if err != nil {
		return nil, err
	}
	if len(d.URLs) > 0 {
		d.URL = sdkenv.Nearest(d.URLs)
	}
	u, err := url.Parse(d.URL)
	if err != nil {
		return nil, errors.New("broker.url is not a URL") // net/url's error would quote the password
	}
	query := u.Query()
	switch {
	case d.External:
		query.Set("auth_mechanism", "external")
		u.User = url.User(cmp.Or(d.ExternalUser, "guest")) // the SDKs take guest to mean that the user is unknown
	case d.Login != nil:
		user, password, err := d.Login(ctx)
		if err != nil {
			return nil, err
		}
		u.User = url.UserPassword(user, password)
	}
	if u.Scheme == "amqps" {
		if err := addTLS(query, f.Broker.TLS); err != nil {
			return nil, err
		}
	}
	u.RawQuery = query.Encode()
	return u, nil
}

// addTLS makes the paths absolute, because a worker may have another working directory.
func addTLS(query url.Values, t config.TLS) error {
	for name, file := range map[string]string{"cacertfile": t.CAFile, "certfile": t.CertFile, "keyfile": t.KeyFile} {
		if file = cmp.Or(file, query.Get(name)); file == "" {
			continue
		}
		path, err := filepath.Abs(file)
		if err != nil {
			return err
		}
		query.Set(name, path)
	}
	if t.ServerName != "" {
		query.Set("server_name_indication", t.ServerName)
	}
	return nil
}
