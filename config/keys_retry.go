package config

// retryKeys returns the keys for retrying failed attempts.
func retryKeys() []key {
	const at = "pools.<pool>.retry"
	rows := []key{{
		path: at, kind: section, aliases: []string{"retries", "max_retries", "attempts"},
		doc: "The retry policy. A failed job runs again with exponential backoff, and is dead-lettered after its last attempt. See docs/retries.md.",
	}}
	forADay := map[string]string{at + ".max_attempts": "20", at + ".max": "4h", at + ".delay": "durable"} // what `init` writes
	for _, k := range policyKeys(at) {
		k.sample = forADay[k.path]
		rows = append(rows, k)
	}
	rows = append(rows, key{path: at + ".tasks", kind: names, doc: "Retry policies for individual tasks, by name."},
		key{
			path: at + ".tasks.<task>", kind: section, sample: "hello",
			word: taskWord, wordDoc: taskWordDoc,
			doc: "Keys that are not set here are inherited from the pool's policy.",
		})
	for _, k := range policyKeys(at + ".tasks.<task>") {
		k.def, k.shown, k.rule = "", k.def, "as in the pool"
		rows = append(rows, k)
	}
	return rows
}

// policyKeys returns the keys of a retry policy, which both pools and tasks can have.
func policyKeys(at string) []key {
	rows := []key{{
		path: at + ".max_attempts", kind: whole, def: "5", lo: "1", hi: "1000", aliases: []string{"retries", "max_retries", "attempts"},
		doc: "The total number of attempts, including the first, before a job is dead-lettered.",
	}}
	rows = append(rows, backoff(at, "1s", "30s", "0.5")...)
	return append(rows, []key{
		{
			path: at + ".delay", kind: text, def: "auto", enum: []string{"auto", "durable", "memory"},
			doc: "Where a retry waits if its delay is longer than hold. durable: on the broker, where it takes no room in the pool and survives a restart. " +
				"memory: in the instance, unacked, for at most max. auto: durable if the broker allows it, otherwise memory.",
		},
		{
			path: at + ".hold", kind: duration, def: "2s", lo: "0s", hi: "1h",
			doc: "Retries with a delay up to this long wait in the instance, unacked. At most a tenth of watermarks.high may wait this way at a time.",
		},
		{
			path: at + ".retry_on", kind: list, def: `["*"]`,
			doc: "The error kinds to retry, such as timeout or http_5*, where * matches any characters. Jobs with other errors are dead-lettered immediately.",
		},
		{
			path: at + ".discard_on", kind: list, def: "[]",
			doc: "The error kinds not to retry, even if retry_on matches them.",
		},
		{
			path: at + ".max_snoozes", kind: whole, def: "100", lo: "1", hi: "1000000",
			doc: "How often a task may ask to run later before its job is dead-lettered. Such a snooze does not use up an attempt.",
		},
	}...)
}

// taskWord matches a valid task name.
const (
	taskWord    = `^[A-Za-z_<][A-Za-z0-9_.:/<>-]{0,254}$`
	taskWordDoc = "a letter or _, then letters, digits and _.:/-, at most 255 in all"
)
