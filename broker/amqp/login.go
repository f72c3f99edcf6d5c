package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

// errMechanism means that the client and the broker have no SASL mechanism in common.
var errMechanism = errors.New("the broker does not offer the configured authentication mechanism: for SASL EXTERNAL, RabbitMQ needs the plugin " +
	"rabbitmq_auth_mechanism_ssl and EXTERNAL among its auth_mechanisms; for a password, PLAIN")

// login returns the credentials for one dial. They cannot be reused, because amqp091-go wipes the
// password after the handshake.
func (d Dialer) login(ctx context.Context, u uri) ([]amqp091.Authentication, error) {
	if d.External {
		return []amqp091.Authentication{&amqp091.ExternalAuth{}}, nil
	}
	plain := u.PlainAuth()
	if d.Login != nil {
		user, password, err := d.Login(ctx)
		if err != nil {
			return nil, fmt.Errorf("get the user and password: %w", err)
		}
		plain = &amqp091.PlainAuth{Username: user, Password: password}
	} else if len(u.AuthMechanism) > 0 {
		return nil, nil // amqp091-go uses the mechanisms named in the URL's query
	}
	return []amqp091.Authentication{plain}, nil
}

// userOf returns the user name that the given credentials log in as.
func (d Dialer) userOf(u uri, login []amqp091.Authentication) string {
	if len(login) == 0 {
		return u.Username
	}
	if plain, ok := login[0].(*amqp091.PlainAuth); ok {
		return plain.Username
	}
	return d.ExternalUser
}

// User implements [broker.Identified].
func (s *session) User() string { return s.connection.user }

// secretError wraps an error whose text contains a password, and shows a redacted text instead.
type secretError struct {
	error
	text string
}

func (e *secretError) Error() string { return e.text }
func (e *secretError) Unwrap() error { return e.error }

// withoutSecrets redacts the password from the text of err. It leaves this package's fixed messages
// unchanged: if the password were one of their words, the redaction would reveal it. The default login,
// guest with the password guest, is no secret, and the broker's errors name that user.
func withoutSecrets(err error, login []amqp091.Authentication) error {
	if errors.Is(err, errLoginClosed) || errors.Is(err, errMechanism) {
		return err
	}
	for _, a := range login {
		if p, ok := a.(*amqp091.PlainAuth); ok && len(p.Password) >= 4 && !isDefaultLogin(p) {
			if text := err.Error(); strings.Contains(text, p.Password) {
				err = &secretError{err, strings.ReplaceAll(text, p.Password, "[secret]")}
			}
		}
	}
	return err
}

func isDefaultLogin(p *amqp091.PlainAuth) bool { return p.Username == "guest" && p.Password == "guest" }
