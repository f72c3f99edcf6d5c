package config

import "strings"

// workerKeys returns the keys for the workers of a process pool.
func workerKeys() []key {
	process := []string{modeProcess}
	rows := append(sizeKeys(), []key{
		{
			path: "pools.<pool>.program", kind: text, modes: process, hint: "use process.command",
			doc: "The Python or Node.js program to run, as you would pass it to `magne-actors run`: `tasks:worker` or `worker.ts`, for example. " +
				"It sets process.command, and changes these defaults: mode process, store true, process.env_inherit `[\"*\"]`, start_timeout 2m, unknown_task_wait 1h, " +
				"retry.max_attempts 20, retry.max 4h, retry.delay durable. See docs/queues.md.",
		},
		{
			path: "pools.<pool>.app", kind: text, modes: process,
			doc: "The Celery or Dramatiq application to run, as you would pass it to `celery -A` or `dramatiq`. It needs codec celery or dramatiq. " +
				"Setting it changes these defaults: max_body 128MiB, start_timeout 5m, the pool's shutdown 24h, recycle.strict true, recycle.jitter 0.",
		},
		{
			path: "pools.<pool>.shared", kind: boolean, def: "false", modes: process,
			doc: "Whether the pool starts its own processes only while jobs wait, up to workers. It keeps one process, and its second worker uses " +
				"processes that it shares with the other such pools that have the same process settings. See docs/workers.md.",
		},
		{
			path: "pools.<pool>.unknown_task_wait", kind: duration, def: "0s", lo: "0s", hi: "720h", modes: process,
			doc: "How long a job whose task the workers lack waits for a deployment, before it becomes a dead letter. A call never waits.",
		},
		{
			path: "pools.<pool>.concurrency", kind: whole, def: "1", lo: "1", hi: "10000", modes: process, hint: "use slots",
			doc: "How many jobs each process runs concurrently. If this key is not set, the worker program's own value applies, which is 1 by default. " +
				"If it is set, the lower of the two applies.",
		},
		{
			path: "pools.<pool>.pipeline", kind: whole, rule: "concurrency", lo: "1", hi: "10000", shown: "1", modes: process, hint: "use slots",
			doc: "The maximum number of jobs that one process is running or has waiting. " +
				"Jobs wait only while jobs are short, and go to another process if the job ahead of them takes longer than 10 ms. " +
				"If this key is not set, up to 48 jobs wait for a Python or Node.js process with concurrency 1, or for a process of an app.",
		},
		{
			path: "pools.<pool>.start_timeout", kind: duration, reload: ActionRoll, def: "10s", lo: "1ms", hi: "1h", modes: process,
			doc: "How long a process may take to start and report that it is ready. Time spent waiting for a CPU does not count, up to five times this limit.",
		},
		{
			path: "pools.<pool>.watchdog", kind: duration, reload: ActionRoll, def: "0s", lo: "0s", hi: "24h", modes: process,
			doc: "A busy worker is killed if it sends nothing for this long; 0s means never. This applies only to workers that support heartbeats. " +
				"Heartbeats can continue while a task sleeps or is deadlocked, so use timeout to limit a job.",
		},
		{
			path: "pools.<pool>.max_lost", kind: whole, reload: ActionRoll, def: "3", lo: "1", hi: "1000", modes: withProcess(),
			doc: "A job is dead-lettered when its worker process has crashed this many times while running it.",
		},
	}...)
	rows = append(rows, quarantineKeys()...)
	rows = append(rows, recycleKeys()...)
	rows = append(rows, logKeys()...)
	rows = append(rows,
		key{path: "pools.<pool>.reload", kind: section, reload: ActionRoll, modes: process, doc: "How processes are replaced by a reload, `worker restart`, `--watch` and recycling."},
		key{
			path: "pools.<pool>.reload.surge", kind: whole, def: "1", lo: "0", hi: "1",
			beyond: "processes are replaced one after the other in this version",
			doc: "1: a new process is ready before the old one is stopped. " +
				"0: one worker at a time finishes its jobs and exits before its replacement starts, for a program that cannot run twice, such as one that fills a GPU.",
		},
		key{
			path: "pools.<pool>.reload.max_unready", kind: whole, def: "2", lo: "1", hi: "1000",
			doc: "After this many new processes have failed to become ready in time, a reload gives up and keeps the old ones. With surge 0, it stops at the first failure.",
		})
	return onlyFor("resize", rows)
}

// sizeKeys returns the keys for the number of worker processes.
func sizeKeys() []key {
	return []key{
		{
			path: "pools.<pool>.size", kind: section, reload: ActionScale, optional: true, modes: []string{modeProcess}, hint: "use workers", shorthand: "max",
			doc: "Autoscaling: the number of processes follows the load. Use it instead of workers. `size: 8` means a fixed number of 8.",
		},
		{
			path: "pools.<pool>.size.min", kind: whole, rule: "1; max with mode static", lo: "1", hi: "10000", shown: "1",
			doc: "The minimum number of processes.",
		},
		{path: "pools.<pool>.size.max", kind: whole, required: true, lo: "1", hi: "10000", shown: "8", doc: "The maximum number of processes."},
		{path: "pools.<pool>.size.spare", kind: whole, def: "0", lo: "0", hi: "10000", doc: "The number of idle processes to keep ready, up to max. An idle pool has min or spare processes, whichever is more."},
		{
			path: "pools.<pool>.size.mode", kind: text, def: "dynamic", enum: []string{"static", "dynamic"},
			later: map[string]string{"ondemand": "a pool keeps at least one process; use dynamic with min: 1"},
			doc:   "How the pool is sized. static: always max processes. dynamic: between min and max, depending on the load.",
		},
		{
			path: "pools.<pool>.size.idle_ttl", kind: duration, def: "60s", lo: "1ms", hi: "24h",
			doc: "A process beyond min and spare is stopped after it has been idle for this long.",
		},
		{
			path: "pools.<pool>.size.scale_up_after", kind: duration, def: "200ms", lo: "1ms", hi: "1h",
			doc: "Processes are added when messages have waited this long.",
		},
		{
			path: "pools.<pool>.size.max_starting", kind: whole, reload: ActionRestart, rule: "the number of CPUs", lo: "1", hi: "10000", shown: "2",
			doc: "How many processes may be starting concurrently. After three failed starts in a row, only one may.",
		},
		{
			path: "pools.<pool>.size.share", kind: text, rule: "no sharing", shown: "resizers", pattern: `^[^\x00-\x1f]{1,255}$`, patternDoc: "a name",
			doc: "Pools that have the same value here share max processes, which go to the pools where jobs are waiting. Each pool keeps at least min. " +
				"A pool that needs no more than min does not count towards the shared total. One that has needed more counts until it has a free slot.",
		},
		{
			path: "pools.<pool>.size.running", kind: whole, reload: ActionRestart, rule: "no limit", shown: "1", lo: "1", hi: "1000000",
			doc: "The most jobs that the pools with the same share run at the same time in this instance. The pools take turns. It needs share.",
		},
	}
}

// onlyFor makes the example file show the given pool-level keys only under the sample pool of that
// name.
func onlyFor(pool string, rows []key) []key {
	for i := range rows {
		if strings.Count(rows[i].path, ".") == 2 {
			rows[i].only = pool
		}
	}
	return rows
}

func quarantineKeys() []key {
	const at = "pools.<pool>.quarantine"
	return []key{
		{
			path: at, kind: section, modes: []string{modeProcess},
			doc: "How suspects are isolated. A suspect is a job that was running when its process crashed. With concurrency above 1, any of those jobs may be the cause, so they run again in groups that are halved after each crash.",
		},
		{
			path: at + ".slots", kind: whole, def: "1", lo: "0", hi: "10000",
			doc: "How many processes are reserved for suspects while other jobs are waiting. At least one process always remains for the other jobs. " +
				"With 0, suspects are not isolated, and a crash counts against every job that was running.",
		},
	}
}

func recycleKeys() []key {
	const at = "pools.<pool>.recycle"
	return []key{
		{path: at, kind: section, reload: ActionRoll, modes: []string{modeProcess}, doc: "When to replace a worker process with a fresh one. The new process starts first, and the replacement does not count as a restart."},
		{path: at + ".max_tasks", kind: whole, def: "0", lo: "0", hi: "1000000000", doc: "Replace a process after it has run this many jobs; 0 means never."},
		{path: at + ".max_rss", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "Replace a process after its current job if it and its children use more memory than this; 0 means never."},
		{path: at + ".max_rss_hard", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "Kill a process immediately, even during a job, if it and its children use more memory than this; 0 means never."},
		{path: at + ".lifetime", kind: duration, def: "0s", lo: "0s", hi: "8760h", doc: "Replace a process after it has been running for this long; 0s means never. The old process stays until its jobs have ended. If jobs take longer than this, a worker can have one old process for each running job, and needs memory for all of them."},
		{path: at + ".jitter", kind: number, def: "0.15", lo: "0", hi: "1", doc: "Varies max_tasks and lifetime at random by up to this fraction, so that the processes are not all replaced at the same time."},
		{path: at + ".strict", kind: boolean, def: "false", doc: "If true, the old process gets no job beyond its limit and exits before the new one starts. The pool then briefly has one process fewer."},
	}
}

func logKeys() []key {
	const at = "pools.<pool>.logs"
	return []key{
		{path: at, kind: section, reload: ActionRoll, modes: withProcess(), doc: "What a process prints to stdout and stderr is logged line by line."},
		{path: at + ".max_line", kind: size, def: "16KiB", lo: "64B", hi: "1MiB", doc: "Longer lines are truncated. A truncated JSON record is logged as text, and keeps its level if that comes before the cut. With app, the default is 1MiB."},
		{path: at + ".rate", kind: rate, def: "500/s", lo: "0/s", hi: "1000000/s", doc: "Lines above this rate are dropped and counted; 0/s means no limit, which is the default with app."},
		{path: at + ".burst", kind: whole, def: "1000", lo: "1", hi: "1000000", doc: "How many lines may be logged in a burst above the rate."},
		{
			path: at + ".parse", kind: text, def: "auto", enum: []string{"auto", "text", "raw"},
			doc: "How lines are parsed. auto: a line that is a JSON object is split into level, message and attributes. text: every line is plain text. " +
				"raw, the default with app: every line is passed on unchanged, to the same stream.",
		},
		{path: at + ".tail", kind: whole, def: "64", lo: "1", hi: "10000", doc: "How many of the last lines are kept for a crash report."},
	}
}

// processKeys returns the keys that describe a worker's OS process.
func processKeys() []key {
	const at = "pools.<pool>.process"
	rows := []key{
		{
			path: at, kind: section, reload: ActionRoll, optional: true, modes: withProcess(), filledBy: []string{"program", "app"},
			doc: "The program that runs the tasks.",
		},
		{path: at + ".command", kind: list, required: true, aliases: []string{"cmd", "args"}, shown: "[python3, -u, worker.py]", doc: "The program and its arguments. The program is looked up in PATH or cwd, and is not run through a shell. A pool with program or app does not need this key."},
		pathKey(key{
			path: at + ".cwd", rule: "that of magne-actors", doc: "The working directory of the process.",
			aliases: []string{"dir", "directory", "workdir", "working_dir", "working_directory", "chdir"},
		}),
		{path: at + ".env", kind: names, doc: "Environment variables of the process."},
		{
			path: at + ".env.<variable>", kind: text, sample: "PYTHONUNBUFFERED", shown: `"1"`,
			word: variablePattern, wordDoc: "letters, digits and _", doc: "Write numbers in quotes.",
		},
		{
			path: at + ".env_inherit", kind: list, def: "[PATH, LANG, TZ]",
			doc: "The environment variables that the process inherits from magne-actors. `\"*\"` inherits all of them, which most applications need. " +
				"Under systemd, that includes NOTIFY_SOCKET and WATCHDOG_USEC unless processes is above 1. " +
				"Unless the list is empty, the process also inherits HOME, USER, TMPDIR, SSL_CERT_FILE and a few similar ones; see docs/workers.md.",
		},
		{path: at + ".secrets", kind: names, doc: "Environment variables whose values are never shown, not even in what the process prints."},
		{
			path: at + ".secrets.<variable>", kind: section, either: []string{"file", "env"}, sample: "DB_PASSWORD", word: variablePattern, wordDoc: "letters, digits and _",
			doc: "The value comes from either file or env, and a reload reads it again.",
		},
		pathKey(key{path: at + ".secrets.<variable>.file", doc: "A file that contains the value. Trailing newlines are ignored."}),
		{path: at + ".secrets.<variable>.env", kind: text, pattern: variablePattern, patternDoc: "the name of a variable", shown: "DB_PASSWORD", doc: "The environment variable of magne-actors that contains the value."},
		{path: at + ".user", kind: text, rule: "that of magne-actors", pattern: `^[^\x00:/]+$`, patternDoc: "a name or a number in quotes", doc: "The user that the process runs as. magne-actors must run as root for this."},
		{path: at + ".group", kind: text, rule: "that of user", pattern: `^[^\x00:/]+$`, patternDoc: "a name or a number in quotes", doc: "The group that the process runs as. magne-actors must run as root for this."},
		{path: at + ".nice", kind: whole, def: "0", lo: "-20", hi: "19", doc: "Added to the niceness of magne-actors. Above 0, the process has a lower CPU priority."},
		{path: at + ".oom_score_adj", kind: whole, def: "0", lo: "-1000", hi: "1000", doc: "Above 0, the kernel prefers to kill this process when memory runs out. 0 keeps the value of magne-actors. Linux only."},
		{path: at + ".rlimits", kind: names, doc: "Resource limits, soft and hard, as in man 2 setrlimit. core is 0 unless set."},
		{
			path: at + ".rlimits.<limit>", kind: size, lo: "0", hi: "1048576GiB", sample: "nofile", shown: "1024", words: map[string]any{"unlimited": ^uint64(0)},
			word:    `^(as|core|cpu|data|fsize|locks|memlock|msgqueue|nice|nofile|nproc|rss|rtprio|rttime|sigpending|stack)$`,
			wordDoc: "as, core, cpu, data, fsize, locks, memlock, msgqueue, nice, nofile, nproc, rss, rtprio, rttime, sigpending or stack",
			doc:     "Each has its own unit: bytes for as, core, data, fsize, memlock, rss and stack, seconds for cpu.",
		},
	}
	return onlyFor("resize", append(rows, scopeKeys(at)...))
}

// variablePattern matches the name of an environment variable.
const variablePattern = `^[A-Za-z_][A-Za-z0-9_]*$`

// scopeKeys returns the keys for cgroup limits, the kill scope and the transport.
func scopeKeys(at string) []key {
	return []key{
		{path: at + ".cgroup", kind: section, doc: "Limits for the process and its children. They need a delegated cgroup v2 (Linux; Delegate=yes in systemd) and are ignored without one."},
		{path: at + ".cgroup.memory_max", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "The memory limit. Above it, the kernel kills the process and its children. 0 means no limit."},
		{path: at + ".cgroup.pids_max", kind: whole, def: "0", lo: "0", hi: "4194304", doc: "The maximum number of processes and threads; 0 means no limit."},
		{path: at + ".cgroup.cpu_max", kind: percent, def: "0%", lo: "0%", hi: "102400%", doc: "The CPU limit. 150% is one and a half CPUs, and 0% means no limit."},
		{
			path: at + ".kill_scope", kind: text, def: "auto", enum: []string{"auto", "cgroup", "group", "session", "process"},
			later: map[string]string{"pidns": "a PID namespace needs root and an init of its own in it; cgroup kills everything as well, and group all descendants"},
			doc: "What is killed along with a process. cgroup: everything in its cgroup. group: its process group and descendants. " +
				"session: like group, but on Linux descendants that have started a session of their own keep running until the instance stops. process: only the process itself. " +
				"auto: cgroup if a cgroup is delegated, otherwise group. A pool with an app and without cgroup limits defaults to session.",
		},
		{
			path: at + ".transport", kind: text, def: "pipes", enum: []string{"pipes", "stdio"}, modes: []string{modeProcess},
			doc: "How the worker is connected. pipes: descriptor 3 for jobs and 4 for replies. stdio: stdin and stdout, for programs that cannot use other descriptors; only stderr is then logged.",
		},
	}
}
