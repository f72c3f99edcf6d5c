package config

import (
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/supervisor"
)

// strategies are those that a supervisor of different children can have.
func strategies() []string { return []string{"one_for_one", "one_for_all", "rest_for_one"} }

func restarts() []string { return []string{"permanent", "transient", "temporary"} }

// patience are the words for a shutdown time.
func patience() map[string]any {
	return map[string]any{"brutal_kill": supervisor.BrutalKill, "infinity": supervisor.Infinity}
}

func supervisionKeys() []key {
	return slices.Concat(
		[]key{
			{path: "supervision", kind: section, doc: "What happens when a part of the program fails, in the words of Erlang/OTP."},
			{path: "supervision.root", kind: section, doc: "The supervisor at the top, of broker, routers, pools and control."},
			{
				path: "supervision.root.strategy", kind: text, def: "rest_for_one", enum: strategies(),
				doc: "What to restart when a child fails. one_for_one: that child. one_for_all: all. rest_for_one: that child and those started after it.",
			},
			intensity("supervision.root", "3", "After more restarts than this within period the program ends with exit status 70."),
			period("supervision.root"),
			{
				path:   "supervision.broker",
				absent: "the broker is one actor and not a supervisor, so there is nothing to set; supervision.root restarts it and counts its failures",
			},
			{path: "supervision.pools", kind: section, doc: "The supervisor of all pools. It acts when a pool with on_exhausted: escalate gives up."},
			{
				path: "supervision.pools.strategy", kind: text, def: "one_for_one", enum: strategies(),
				doc: "What to restart when a pool gives up. one_for_one: that pool. one_for_all: all. rest_for_one: that pool and those started after it.",
			},
			intensity("supervision.pools", "3", "After more restarts of pools than this within period the program ends with exit status 70."),
			period("supervision.pools"),
			{
				path: "supervision.pools.shutdown", kind: text, def: "infinity", enum: []string{"infinity"},
				doc: "Always infinity: each worker has its own time to stop.",
			},
			{path: "supervision.defaults", kind: section, doc: "Defaults of all pools. The backoff applies to every supervisor."},
			{path: "supervision.defaults.restart", kind: text, def: "permanent", enum: restarts(), doc: "The restart of all pools."},
			{
				path: "supervision.defaults.shutdown", kind: duration, lo: "1ms", hi: "24h", words: patience(), shown: "5s",
				rule: "5s; 30s for the workers of modes process and oneshot",
				doc:  "The shutdown of all pools.",
			},
			{path: "supervision.defaults.backoff", kind: section, doc: "How long to wait before a failed part is restarted."},
		},
		backoff("supervision.defaults.backoff", "100ms", "30s", "0.2"),
		[]key{resetAfter("supervision.defaults.backoff", "30s")},
	)
}

// poolSupervisionKeys say what happens when a worker of a pool fails.
func poolSupervisionKeys() []key {
	return []key{
		intensity("pools.<pool>", "5", "After more restarts of workers than this within period the pool gives up; see on_exhausted."),
		period("pools.<pool>"),
		{
			path: "pools.<pool>.on_panic", kind: text, def: "fail", enum: []string{"fail", "crash"},
			modes: []string{modeCoroutine, modeThread}, hint: "a worker process that ends counts as a crash",
			doc: "What a panic of a handler does. fail: the run has failed. crash: the worker crashes as well and is restarted, which counts for intensity; its other tasks continue.",
		},
		{
			path: "pools.<pool>.on_exhausted", kind: text, def: "park", enum: []string{"park", "escalate"},
			doc: "What happens to a pool that gives up. park: it stops consuming until `magne-actors restart`, and the other pools continue. " +
				"escalate: supervision.pools restarts it, or ends the program with exit status 70.",
		},
		{
			path: "pools.<pool>.restart", kind: text, rule: "supervision.defaults.restart", shown: "permanent", enum: restarts(),
			doc: "When a worker that has ended is restarted. permanent: always. transient: after a failure. temporary: never.",
		},
		{
			path: "pools.<pool>.shutdown", kind: duration, lo: "1ms", hi: "24h", words: patience(), shown: "5s",
			rule: "supervision.defaults.shutdown",
			doc: "How long a worker may take to stop when it is restarted, replaced or scaled away. " +
				"A process finishes its tasks in this time, then gets TERM, and KILL after timeout.kill_after; with brutal_kill it gets KILL at once.",
		},
	}
}

func controlKeys() []key {
	return []key{
		{
			path: "control", kind: section,
			doc: "How commands such as `magne-actors tree` reach a running instance.",
		},
		{
			path: "control.socket", kind: text, rule: "$XDG_RUNTIME_DIR/magne-actors/magne.sock, or magne.sock in the working directory without XDG_RUNTIME_DIR", shown: "./magne.sock",
			pattern: `^[^@\x00][^\x00]{0,106}$`, patternDoc: "a path of at most 107 bytes that does not begin with @",
			doc: "A unix socket that only its owner may open. Two instances of one user need different ones.",
		},
		{
			path: "control.listen", kind: text, shown: "127.0.0.1:9671", pattern: addressPattern, patternDoc: "host:port",
			doc: "Where to serve the control API over TCP too, with token.",
		},
		{
			path: "control.token", kind: secret, shown: "${CONTROL_TOKEN:-none-but-an-example}",
			doc: "What requests over TCP must send as `Authorization: Bearer`. `openssl rand -hex 32` makes one.",
		},
		{
			path: "control.read_token", kind: secret, shown: "${CONTROL_READ_TOKEN:-another-example-only}",
			doc: "A second token, for those who may look and change nothing.",
		},
		{
			path: "control.stuck_after", kind: duration, def: "1m", lo: "0s",
			doc: "A pool is stuck, and the instance not ready, when tasks wait and none has ended for this long and for ten times as long as its tasks usually take. 0s: never.",
		},
		{
			path: "control.web", kind: section, alone: "enabled",
			doc: "The page for browsers. `web: true` serves it; `magne-actors ui` opens it without that.",
		},
		{path: "control.web.enabled", kind: boolean, rule: "true if another key of control.web is given", shown: "true", doc: "Whether the page is served over TCP."},
		{
			path: "control.web.listen", kind: text, rule: "control.listen, or " + webAddress + " without that", shown: "127.0.0.1:9672", pattern: addressPattern, patternDoc: "host:port",
			doc: "Where the page is. An address that other machines can reach needs a token and control.tls.",
		},
		{path: "control.web.hosts", kind: list, shown: "[queues.example.com]", doc: "Names by which browsers reach the page through a proxy. They need a token."},
		{path: "control.web.bodies", kind: boolean, def: "true", doc: "Whether the page shows and saves the bodies of messages."},
		{path: "control.tls", kind: section, doc: "For https at control.listen. Without it the token is not encrypted on the network."},
		pathKey(key{
			path: "control.tls.cert_file",
			doc:  "PEM file with the certificate and its intermediates, read again for each connection.",
		}),
		pathKey(key{
			path: "control.tls.key_file",
			doc:  "PEM file with the private key of cert_file.",
		}),
		{path: "metrics", kind: section, doc: "Metrics for Prometheus, which the control socket serves in any case."},
		{
			path: "metrics.listen", kind: text, shown: "127.0.0.1:9670", pattern: addressPattern, patternDoc: "host:port",
			doc: "Where to serve /metrics, /livez and /readyz over TCP, without a token.",
		},
	}
}

// addressPattern is that of host:port, with [::1] for an address of IPv6.
const addressPattern = `^(\[[^\]\s]+\]|[^:\s]*):[0-9]{1,5}$`

const (
	modeCoroutine = "coroutine"
	modeThread    = "thread"
	modeProcess   = "process"
	modeOneshot   = "oneshot"
)

// withProcess are the modes whose tasks run in OS processes.
func withProcess() []string { return []string{modeProcess, modeOneshot} }

// isFor reports whether the key is one of a pool of that mode.
func (k *key) isFor(mode string) bool { return k.modes == nil || slices.Contains(k.modes, mode) }

// modeNames is "mode process" or "modes process and oneshot".
func (k *key) modeNames() string {
	if len(k.modes) == 1 {
		return "mode " + strings.Join(k.modes, "")
	}
	return "modes " + enumerate(k.modes, "and")
}
