package redact

import "testing"

func TestPasswordsAreMasked(t *testing.T) {
	for text, want := range map[string]string{
		`"postgres://u:secret@db/shop" is wrong`: `"postgres://u:xxxxx@db/shop" is wrong`,
		`got "postgres://u:1sec"...`:             `got "postgres://u:xxxxx"...`,
		"http://a:80/?u=amqp://u:secret@b":       "http://a:80/?u=amqp://u:xxxxx@b",
		"redis://:s@c/r#t@cache":                 "redis://:xxxxx@cache",
		"postgres://u@server:two words@db":       "postgres://u@server:xxxxx@db",
		"open /app/amqp:/u:secret@mq":            "open /app/amqp:/u:xxxxx@mq",
		"amqp://a:1@mq and amqp://b:2@mq":        "amqp://a:xxxxx@mq and amqp://b:xxxxx@mq",
		"amqp://guest:guest@a;amqp://u:secret@b": "amqp://guest:xxxxx@b",
		"postgres://db?password=a&sslpassword=b": "postgres://db?password=xxxxx&sslpassword=xxxxx",
	} {
		if got := Passwords(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestTextWithoutAPasswordStays(t *testing.T) {
	for _, text := range []string{
		"write amqp://user:password@host:5672/vhost or amqp://guest:guest@127.0.0.1/",
		"postgres://u@db:5432/shop",
		"404 for http://api:8080/users/ada@example.com",
		`{"url":"https://api:8443","to":"ada@example.com"}`,
		`Get "http://mq:15672/api" or "http://mq:15672"`,
		"amqp://mq:5672: the node rabbit@mq is down",
		"amqp://mq: the node rabbit@mq is down",
		"amqp://[::1]:5672: the node rabbit@mq is down",
	} {
		if got := Passwords(text); got != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
}
