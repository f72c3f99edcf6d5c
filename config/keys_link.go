package config

import "slices"

// linkKeys returns the keys for the broker connection: authentication, TLS and the spool.
func linkKeys() []key { return slices.Concat(authKeys(), tlsKeys(), spoolKeys()) }

func authKeys() []key {
	return []key{
		{path: "broker.auth", kind: section, doc: "Credentials for RabbitMQ, which override those in broker.url. See docs/rabbitmq.md."},
		{
			path: "broker.auth.mechanism", kind: text, def: "plain", enum: []string{"plain", "external"},
			doc: "How to log in. plain: with a user and password. external: with the client certificate in broker.tls (SASL EXTERNAL), which needs RabbitMQ's plugin rabbitmq_auth_mechanism_ssl.",
		},
		{
			path: "broker.auth.user", kind: text, rule: "that of broker.url", pattern: `^[^\x00]{1,255}$`, patternDoc: "a user's name",
			doc: "The user, not percent-encoded. With mechanism external, it must be the user in the certificate, and is needed only for commands to the fleet, such as those with --all.",
		},
		{
			path: "broker.auth.password", kind: secret, rule: "that of broker.url",
			doc: "The password, not percent-encoded. If it comes from a file, the file is read again for each connection.",
		},
		pathKey(key{
			path: "broker.auth.password_file",
			doc:  "A file that contains the password, as an alternative to password. It is read again for each connection.",
		}),
		{
			path: "broker.require_tls", kind: boolean, def: "false",
			doc: "Refuse a broker.url that does not use amqps://. If false, an unencrypted connection to another machine only causes a warning.",
		},
		{
			path: "broker.publish_window", kind: whole, def: "1000", lo: "1", hi: "65535",
			doc: "How many published messages may be waiting for the broker's confirm. A smaller window is slower, and a much larger one is no faster.",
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
			path: "broker.tls.ca_file", rule: "the system's certificate authorities",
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
			doc: "The host name for which the broker's certificate must be valid.",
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
			doc: "A directory that buffers messages while the broker does not accept them: retries, dead letters, child jobs, and jobs from `magne-actors publish --spool`. See docs/operations.md.",
		},
		pathKey(key{
			path: "broker.spool.dir", shown: "./magne-spool",
			doc: "The spool's directory, which is created if it is missing. Without this key there is no spool. Several processes may share the directory.",
		}),
		{
			path: "broker.spool.max_bytes", kind: size, def: "256MiB", lo: "64KiB", hi: "1024GiB",
			doc: "The maximum total size of the spool's files. When the spool is full, it refuses messages, and failed jobs stay unacked on the broker.",
		},
	}
}
