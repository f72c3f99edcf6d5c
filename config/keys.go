package config

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/task/builtin"
	"github.com/magne-actors/magne-actors/task/codec"
)

// kind is the type of a key's value.
type kind uint8

const (
	section    kind = iota // a mapping with the keys below it
	names                  // a mapping whose keys are names that the user chooses
	text                   // a string, or one of key.enum
	secret                 // a string that is never shown; "file:/path" reads it from a file
	whole                  // a whole number
	number                 // a number with a fraction
	duration               // 30s, 1h30m, 7d
	size                   // bytes: 65536, 64KiB, 1MB
	list                   // a list of texts; a number in it is taken as it is written
	percent                // 150%, of one CPU
	rate                   // 500/s, 100/15m, 1000/d
	boolean                // true or false
	argument               // a text, a whole number, true or false, each with the type that it has in YAML
	jsonArray              // a list of any values
	jsonObject             // a mapping of any values
)

// key is one row of the table. Everything that is said about a key, to users and
// to the code, is said here: the default, the bounds, the modes that it is for. Its
// value goes to the field of File that has its name, or the name as a tag, so a new
// key is a row and a field, and a line in Options where the runtime is to know it.
type key struct {
	path string // a component in <> is a name that the file chooses
	kind kind
	doc  string // sentences for people, in the file that init writes, in editors and in docs/configuration.md

	def      string            // the default, as it would be written in the file
	rule     string            // how the default is found when it is not constant
	required bool              // without it the configuration is not complete
	enum     []string          // the words that are allowed
	later    map[string]string // words that the design has and this version has not, and why
	lo, hi   string            // bounds, both allowed, written like values
	beyond   string            // appended to the message when a bound is passed

	// pattern is a regular expression for a text, and word one for the name that
	// stands for a component in <>; the Doc says it in words.
	pattern, patternDoc string
	word, wordDoc       string
	re                  *regexp.Regexp // pattern or word, made by matches

	// located paths are looked for beside the file, too; see File.Locate.
	located bool

	// private lists have elements that are never shown, as a secret is not.
	private bool

	// optional sections have no defaults unless the section is there.
	optional bool

	// either are keys of a section of which it must have exactly one.
	either []string

	// words may stand in place of a value, and what each of them means.
	words map[string]any

	// others are what people call the key elsewhere: a mistake is answered with the name.
	others []string

	// alone is the key of a section that a single value in the section's place
	// is for: timeout: 30s is timeout: {hard: 30s}.
	alone string

	// modes are those that the key is for; none is all of them. hint is what to
	// use in the others.
	modes []string
	hint  string

	// reload is what a reload does about a pool when the key, or one below it, has
	// another value: ActionRestart if it is empty, as for ActionRoll without processes
	// that go on.
	reload string

	// absent is why the key, which the design has, is refused by this version.
	absent string

	// The rest is about the file that init writes. It shows every key, those
	// without a sample commented out.
	sample  string            // the value, or for <> the name
	shown   string            // the value to show commented out, when it is not the default
	comment []string          // for <>: further names, commented out
	only    string            // for a key below <>: shown for this name only
	per     map[string]string // the value that is shown for a name in comment
}

// matches holds a text, or a name, against the regular expression.
func (k *key) matches(s string) bool {
	if k.re == nil {
		k.re = regexp.MustCompile(cmp.Or(k.pattern, k.word))
	}
	return k.re.MatchString(s)
}

// explains reports whether the doc has all words that are allowed, each with what it means.
func (k *key) explains() bool {
	return !slices.ContainsFunc(k.enum, func(word string) bool { return !strings.Contains(k.doc, word+": ") })
}

// keys is the table, in the order in which people read it.
func keys() []key {
	return slices.Concat(
		[]key{
			{
				path: "version", kind: whole, required: true, lo: "1", hi: "1", sample: "1",
				beyond: "this magne-actors reads version 1",
				doc:    "Version of the file format.",
			},
		},
		brokerKeys(),
		controlKeys(),
		[]key{
			{
				path: "shutdown", kind: duration, def: "30s", lo: "1ms", hi: "24h",
				doc: "How long running tasks may continue after the first TERM or INT. The messages of those that are left return to their queue.",
			},
			{
				path: "processes", kind: whole, def: "1", lo: "1", hi: "256",
				doc: "Copies of the consumer, each an OS process with its own connections, pools and watermarks. A copy that ends is started again.",
			},
		},
		supervisionKeys(),
		throttleKeys(),
		poolKeys(),
		taskKeys(),
		fleetKeys(),
	)
}

func brokerKeys() []key {
	return slices.Concat(
		[]key{
			{path: "broker", kind: section, doc: "The broker to consume from: RabbitMQ at url, or the embedded one if there is no url."},
			{
				path: "broker.url", kind: secret, rule: "the embedded broker", shown: "amqp://guest:guest@127.0.0.1:5672/",
				pattern: `^(amqps?://|file:|.*\$\{)`, patternDoc: "amqp://user:password@host:5672/vhost (amqps:// for TLS) or file:/path",
				doc: "Address of RabbitMQ. Special characters in user, password and virtual host are percent-encoded.",
			},
			{
				path: "broker.urls", kind: list, private: true, shown: "[amqp://guest:guest@10.0.0.1:5672/, amqp://guest:guest@10.0.0.2:5672/]",
				doc: "Addresses of more RabbitMQ nodes; url may then be missing. They are tried in random order, and after a lost connection another one first. " +
					"The wait of reconnect begins when all have failed.",
			},
			{
				path: "broker.ack_timeout", kind: duration, def: "30m", lo: "0s", hi: "8760h",
				doc: "RabbitMQ's consumer_timeout, within which each delivery must be settled; 0s if it has none. " +
					"After half of it a task is logged, and kept apart so that the broker takes back no other delivery with it.",
			},
			{
				path: "broker.management", kind: secret, shown: "http://guest:guest@127.0.0.1:15672/",
				pattern: `^(https?://|file:|.*\$\{)`, patternDoc: "http://user:password@host:15672/ or file:/path",
				doc: "Address of RabbitMQ's management API, for commands that ask what AMQP does not tell, such as which queues exist. Without a user it is that of broker.url.",
			},
			{
				path: "broker.heartbeat", kind: duration, def: "10s", lo: "1s", hi: "1h",
				doc: "Interval of heartbeats, in whole seconds. A dead connection is noticed after 1.5 times this.",
			},
		},
		linkKeys(),
		embeddedKeys(),
		[]key{
			{
				path: "broker.reconnect", kind: section,
				doc: "How long to wait between attempts to reach the broker. A lost connection never counts as a crash.",
			},
		},
		backoff("broker.reconnect", "100ms", "30s", "0.5"),
		[]key{resetAfter("broker.reconnect", "2s")},
	)
}

func poolKeys() []key {
	return slices.Concat(
		intakeKeys(),
		queueKeys(),
		turnKeys(),
		attemptKeys(),
		retryKeys(),
		poolSupervisionKeys(),
		processKeys(),
		workerKeys(),
		[]key{
			{path: "pools.<pool>.actor", absent: "the mode says what a worker is: write mode: coroutine, with tasks"},
			{path: "pools.<pool>.oneshot", absent: "write mode: oneshot, and what to run under process"},
		},
	)
}

// intakeKeys say what a pool consumes and with how many workers.
func intakeKeys() []key {
	return []key{
		{
			path: "pools", kind: names, required: true,
			doc: "The pools by name. A pool is a queue and the workers that serve it.",
		},
		{
			path: "pools.<pool>", kind: section, sample: "hello", comment: []string{"resize"},
			word: `^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$`, wordDoc: "letters, digits, _ . and -, at most 64 of them",
			doc: "Logs and the tree show the name of a pool.",
		},
		{
			path: "pools.<pool>.queue", kind: text, rule: "the pool's name; in upper case with codec magne", shown: "hello",
			pattern: `^[^\x00-\x1f]{1,241}$`, patternDoc: "1 to 241 bytes, all of which can be printed",
			doc: "The queue to consume from.",
		},
		{
			path: "pools.<pool>.codec", kind: text, def: "json", enum: codec.Names(),
			doc: `Format of the messages. json: {"task": "name", "args": [...], "kwargs": {...}}, in a durable quorum queue. ` +
				`magne, celery, dramatiq: those of these frameworks, in queues as their own workers declare them.`,
		},
		{
			path: "pools.<pool>.declare", kind: text, def: "create", enum: []string{"passive", "match", "create"},
			doc: "What to do about the queue before consuming. create: create it if it is missing. match: require it with exactly these arguments. passive: take it as it is.",
		},
		{
			path: "pools.<pool>.mode", kind: text, def: modeCoroutine, enum: []string{modeCoroutine, modeThread, modeProcess, modeOneshot}, per: map[string]string{"resize": modeProcess},
			doc: "What runs a task. coroutine: a goroutine, for work that waits. thread: an OS thread, for blocking C libraries. " +
				"process: an OS process in any language, one task after another. oneshot: a new OS process for each task.",
		},
		{
			path: "pools.<pool>.workers", kind: whole, reload: ActionScale, rule: "10 with mode coroutine when there are no slots, else 1", shown: "1", sample: "2", lo: "1", hi: "100000",
			doc: "Number of workers. Not together with size.",
		},
		{
			path: "pools.<pool>.slots", kind: whole, def: "1", sample: "50", lo: "1", hi: "1000000",
			modes: []string{modeCoroutine, modeThread, modeOneshot}, hint: "a process runs as many tasks at once as concurrency says",
			doc: "Tasks that one worker runs at once; always 1 with mode thread.",
		},
		{path: "pools.<pool>.watermarks", kind: section, reload: ActionLimit, doc: "How many unsettled deliveries the pool holds, running and waiting."},
		{
			path: "pools.<pool>.watermarks.high", kind: whole, rule: "what all workers can hold: workers * slots, with mode process size.max * pipeline; four times that for an app of Celery, and with fair, there at least 64", shown: "100", lo: "1", hi: "1000000",
			doc: "At this many the pool takes no more. It is also the prefetch count. Unless it is set, it rises while tasks are short: " +
				"the pool takes what it does in a tenth of a second, up to 1000 messages and about 8 MiB, and gives back what waits when tasks take longer. " +
				"Not so with one worker and one slot, which keep the order of the queue.",
		},
		{
			path: "pools.<pool>.watermarks.low", kind: whole, rule: "half of high, rounded up; 0 when high is 1", shown: "99", lo: "1", hi: "1000000",
			doc: "At this many a pool that has stopped takes deliveries again. If neither is set, it does so at the latest when a slot is free.",
		},
	}
}

// queueKeys say how the queue is declared, where the codec does not.
func queueKeys() []key {
	return []key{
		{path: "pools.<pool>.queue_arguments", kind: names, doc: "Arguments that the queue is declared with, beside those that the codec gives it."},
		{
			path: "pools.<pool>.queue_arguments.<argument>", kind: argument, sample: "x-max-length", shown: "100000",
			word: `^[^\x00-\x1f]{1,255}$`, wordDoc: "1 to 255 bytes, all of which can be printed",
			doc: "A text, a number, true or false.",
		},
		{path: "pools.<pool>.durable", kind: boolean, rule: "true; false with codec magne", shown: "true", doc: "Whether the queue survives a restart of the broker."},
		{
			path: "pools.<pool>.exchange", kind: section, alone: "name", optional: true, rule: "none; with codec magne or celery one with the name of the queue",
			doc: "A durable exchange that is declared and leads to the queue.",
		},
		{path: "pools.<pool>.exchange.name", kind: text, required: true, shown: "tasks", pattern: `^[^\x00-\x1f]{1,255}$`, patternDoc: "1 to 255 bytes, all of which can be printed", doc: "Its name."},
		{path: "pools.<pool>.exchange.type", kind: text, def: "direct", enum: []string{"direct", "topic", "fanout"}, doc: "How it chooses queues: direct: by the routing key. topic: by its pattern. fanout: all."},
		{path: "pools.<pool>.exchange.key", kind: text, rule: "the name of the queue", shown: "mail.#", doc: "The routing key, or pattern, that leads to the queue."},
	}
}

// attemptKeys say how a task is run, and run again.
func attemptKeys() []key {
	return []key{
		{
			path: "pools.<pool>.timeout", kind: section, reload: ActionRoll, alone: "hard", per: map[string]string{"resize": ""},
			doc: "How long a task may run. `timeout: 30s` is short for `timeout: {hard: 30s}`.",
		},
		{
			path: "pools.<pool>.timeout.hard", kind: duration, def: "0s", lo: "0s", hi: "720h",
			doc: "The limit; 0s is none. The run has then failed and the context of the task is cancelled. " +
				"A process gets dump_signal, then TERM, and after kill_after it is killed with all that it started.",
		},
		{
			path: "pools.<pool>.timeout.soft", kind: duration, def: "0s", lo: "0s", hi: "720h", modes: withProcess(), only: "resize",
			doc: "After this long the worker is asked to cancel the task. With mode oneshot the process gets TERM, and is killed at hard. 0s is never.",
		},
		{
			path: "pools.<pool>.timeout.kill_after", kind: duration, reload: ActionRestart, def: "2s", lo: "1ms", hi: "24h", modes: withProcess(), only: "resize",
			doc: "How long after TERM a process is killed.",
		},
		{
			path: "pools.<pool>.timeout.dump_signal", kind: text, def: "none", enum: []string{"none", "QUIT", "ABRT", "USR1", "USR2"}, modes: withProcess(), only: "resize",
			doc: "Signal before TERM, for a worker that then writes its stacks to its log: QUIT for Go and Java, for Python the one given to faulthandler.register.",
		},
		{
			path: "pools.<pool>.abandon_after", kind: duration, def: "5s", lo: "1ms", hi: "24h",
			modes: []string{modeCoroutine, modeThread}, hint: "a process that does not end is killed, see timeout.kill_after",
			doc: "How long after its timeout a task that does not return is abandoned. Its slot is then free again; its goroutine is counted until it ends.",
		},
		{
			path: "pools.<pool>.max_body", kind: size, def: "1MiB", lo: "1B", hi: "128MiB",
			doc: "A message with a larger body is dead-lettered without being decoded.",
		},
		{
			path: "pools.<pool>.send_to", kind: list, def: "[]",
			doc: "Queues that the pool's tasks may send jobs to and its chains may go on in, beside those of the pools in this file. " +
				"* stands for any text. See docs/chains.md.",
		},
		{
			path: "pools.<pool>.dedup", kind: text, def: "process", enum: []string{"process", "off"},
			doc: "What to do when a message with a message-id is delivered again while its task runs or soon after, as after a lost connection. " +
				"process: settle it with the result of that run. off: run it again. See docs/idempotency.md.",
		},
	}
}

func taskKeys() []key {
	return []key{
		{
			path: "pools.<pool>.tasks", kind: names,
			modes: []string{modeCoroutine, modeThread}, hint: "the program of process.command says which tasks it knows",
			rule: "the handlers that a Go program passes to File.Options; `magne-actors run` has none of its own and needs the key",
			doc:  "The tasks that the pool knows, by name. A message for another task is dead-lettered.",
		},
		{
			path: "pools.<pool>.tasks.<task>", kind: section, either: []string{"builtin", "http"}, sample: "hello", comment: []string{"notify"},
			word: taskWord, wordDoc: taskWordDoc,
			doc: "A task has either builtin or http.",
		},
		{
			path: "pools.<pool>.tasks.<task>.builtin", kind: text, sample: "echo", only: "hello",
			enum: builtin.Names(),
			doc: "A built-in handler. echo: log the task at level debug. sleep: wait as many seconds as the first argument says. fail: fail. " +
				"latency_bench: wait like magne's benchmark.",
		},
		{
			path: "pools.<pool>.tasks.<task>.http", kind: section, optional: true, only: "notify",
			doc: "Send the task to an HTTP endpoint. 2xx is success. After 429 and 503 it runs again after Retry-After, which uses up no attempt; after another 5xx or " +
				"no answer it is retried; after any other status it is dead-lettered. Without a timeout of the pool the endpoint has 10 minutes.",
		},
		{
			path: "pools.<pool>.tasks.<task>.http.url", kind: secret, required: true, shown: "http://127.0.0.1:8080/hooks/{task}",
			pattern: `^(https?://|file:|.*\$\{)`, patternDoc: "http://host:port/path with {task}, {id} and {queue} where they are wanted, or file:/path",
			doc: "Where to send it: {task} becomes the task's name, {id} the message-id, {queue} the queue, in path and query. User and password are sent as basic authentication.",
		},
		{
			path: "pools.<pool>.tasks.<task>.http.method", kind: text, def: "POST",
			enum: []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}, doc: "Request method. GET, HEAD and DELETE send no body.",
		},
		{path: "pools.<pool>.tasks.<task>.http.headers", kind: names, doc: "More request headers, by name."},
		{
			path: "pools.<pool>.tasks.<task>.http.headers.<header>", kind: secret, sample: "X-Token", shown: "${HOOK_TOKEN:-none}",
			word: "^[!#$%&'*+.^_`|~0-9A-Za-z-]+$", wordDoc: "a header name: letters, digits and -",
			doc: "The value of a header is never shown.",
		},
	}
}

// backoff returns the keys of a backoff with these defaults.
func backoff(prefix, initial, longest, jitter string) []key {
	return []key{
		{path: prefix + ".initial", kind: duration, def: initial, lo: "1ms", hi: "24h", doc: "The first wait."},
		{path: prefix + ".factor", kind: number, def: "2", lo: "1", hi: "100", doc: "Each wait is this many times the one before."},
		{path: prefix + ".max", kind: duration, def: longest, lo: "1ms", hi: "24h", doc: "The longest wait."},
		{
			path: prefix + ".jitter", kind: number, def: jitter, lo: "0", hi: "1",
			doc: "Each wait varies at random by up to this share of itself, so that not all end at once.",
		},
	}
}

func resetAfter(prefix, def string) key {
	return key{
		path: prefix + ".reset_after", kind: duration, def: def, lo: "1ms", hi: "24h",
		doc: "After this long without a failure the waits start again with initial.",
	}
}

func intensity(prefix, def, doc string) key {
	return key{path: prefix + ".intensity", kind: whole, def: def, lo: "0", hi: "1000", doc: doc}
}

func period(prefix string) key {
	return key{path: prefix + ".period", kind: duration, def: "60s", lo: "1ms", hi: "24h", doc: "The time in which restarts count for intensity."}
}

// pathKey is k as the key of a path.
func pathKey(k key) key {
	k.kind, k.pattern, k.patternDoc, k.located = text, `^[^\x00]+$`, "a path", true
	return k
}
