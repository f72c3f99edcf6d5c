package config

import "slices"

// linkKeys say how the broker is spoken to: who we are, TLS, and what is kept
// while it takes nothing.
func linkKeys() []key { return slices.Concat(authKeys(), tlsKeys(), spoolKeys()) }

func authKeys() []key {
	return []key{
		{path: "broker.auth", kind: section, doc: "How to log in to RabbitMQ, if not with what broker.url says. See docs/rabbitmq.md."},
		{
			path: "broker.auth.mechanism", kind: text, def: "plain", enum: []string{"plain", "external"},
			doc: "plain: user and password. external: the certificate of broker.tls (SASL EXTERNAL), for which the broker needs the plugin rabbitmq_auth_mechanism_ssl.",
		},
		{
			path: "broker.auth.user", kind: text, rule: "that of broker.url", pattern: `^[^\x00]{1,255}$`, patternDoc: "a user's name",
			doc: "The user, not percent-encoded. With external it is the one in the certificate, and only commands to the fleet need it.",
		},
		{
			path: "broker.auth.password", kind: secret, rule: "that of broker.url",
			doc: "The password, not percent-encoded. From a file it is read again for each connection.",
		},
		pathKey(key{
			path: "broker.auth.password_file",
			doc:  "File with the password, instead of password; read again for each connection.",
		}),
		{
			path: "broker.require_tls", kind: boolean, def: "false",
			doc: "Refuse a broker.url without amqps://. Otherwise one that leads to another machine is only a warning.",
		},
		{
			path: "broker.publish_window", kind: whole, def: "1000", lo: "1", hi: "65535",
			doc: "How many published messages may wait for the broker's confirm. Fewer are slower, many more no faster.",
		},
	}
}

func tlsKeys() []key {
	return []key{
		{
			path: "broker.tls", kind: section,
			doc: "TLS for a broker.url with amqps://.",
		},
		pathKey(key{
			path: "broker.tls.ca_file", rule: "the authorities of the system",
			doc: "PEM file with the certificate authorities to trust.",
		}),
		pathKey(key{
			path: "broker.tls.cert_file",
			doc:  "PEM file with the client certificate, if the broker asks for one; read again for each connection.",
		}),
		pathKey(key{
			path: "broker.tls.key_file",
			doc:  "PEM file with the private key of cert_file.",
		}),
		{
			path: "broker.tls.server_name", kind: text, rule: "the host of broker.url", pattern: `^[^\x00]+$`, patternDoc: "a host name",
			doc: "The name that the broker's certificate must be for.",
		},
		{
			path: "broker.tls.min_version", kind: text, rule: "1.3", enum: []string{"1.2", "1.3"},
			doc: "The oldest TLS version to accept, in quotes.",
		},
	}
}

func spoolKeys() []key {
	return []key{
		{
			path: "broker.spool", kind: section,
			doc: "A directory that takes messages while the broker takes none: retries and dead letters, and what `magne-actors publish --spool` sends. See docs/publishing.md.",
		},
		pathKey(key{
			path: "broker.spool.dir", shown: "./magne-spool",
			doc: "The directory, created if missing; without it there is no spool. Several processes may share it.",
		}),
		{
			path: "broker.spool.max_bytes", kind: size, def: "256MiB", lo: "64KiB", hi: "1024GiB",
			doc: "Size of all its files. What does not fit is refused, and a failed task then stays unsettled on the broker.",
		},
	}
}
