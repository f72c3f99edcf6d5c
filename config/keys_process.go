package config

import "strings"

// workerKeys are about the workers of a process pool.
func workerKeys() []key {
	process := []string{modeProcess}
	rows := append(sizeKeys(), []key{
		{
			path: "pools.<pool>.app", kind: text, modes: process,
			doc: "With codec celery or dramatiq: the application whose tasks run, as `celery -A` or `dramatiq` is given it. Its workers are processes with the framework's own code. " +
				"It changes these defaults: max_body 128MiB, start_timeout 5m, the pool's shutdown 24h, recycle.strict true, recycle.jitter 0.",
		},
		{
			path: "pools.<pool>.concurrency", kind: whole, def: "1", lo: "1", hi: "10000", modes: process, hint: "use slots",
			doc: "Tasks that one process runs at once.",
		},
		{
			path: "pools.<pool>.pipeline", kind: whole, rule: "concurrency", lo: "1", hi: "10000", shown: "1", modes: process, hint: "use slots",
			doc: "The most tasks that one process runs or has waiting. Only short tasks wait, and they go to another process when the task before them takes longer than 10 ms. " +
				"Unless it is set, up to 48 wait for a Python process that runs one at a time, or an app.",
		},
		{
			path: "pools.<pool>.start_timeout", kind: duration, reload: ActionRoll, def: "10s", lo: "1ms", hi: "1h", modes: process,
			doc: "How long a process may take from its start to its hello. Time in which it gets no CPU does not count, up to five times this.",
		},
		{
			path: "pools.<pool>.watchdog", kind: duration, reload: ActionRoll, def: "0s", lo: "0s", hi: "24h", modes: process,
			doc: "After this long without a sign of life a busy worker that can send beats is stopped; 0s is never.",
		},
		{
			path: "pools.<pool>.max_lost", kind: whole, reload: ActionRoll, def: "3", lo: "1", hi: "1000", modes: withProcess(),
			doc: "A task is dead-lettered when its process has died this often while it ran.",
		},
	}...)
	rows = append(rows, quarantineKeys()...)
	rows = append(rows, recycleKeys()...)
	rows = append(rows, logKeys()...)
	rows = append(rows,
		key{path: "pools.<pool>.reload", kind: section, reload: ActionRoll, modes: process, doc: "How a reload replaces processes."},
		key{
			path: "pools.<pool>.reload.surge", kind: whole, def: "1", lo: "1", hi: "1",
			beyond: "processes are replaced one after the other in this version",
			doc:    "How many new processes are started before as many old ones stop.",
		},
		key{
			path: "pools.<pool>.reload.max_unready", kind: whole, def: "2", lo: "1", hi: "1000",
			doc: "After this many new processes that do not get ready in time the old ones stay.",
		})
	return onlyFor("resize", rows)
}

// sizeKeys say how many processes there are.
func sizeKeys() []key {
	return []key{
		{
			path: "pools.<pool>.size", kind: section, reload: ActionScale, optional: true, modes: []string{modeProcess}, hint: "use workers", alone: "max",
			doc: "A number of processes that follows the load, instead of workers. `size: 8` is always 8.",
		},
		{
			path: "pools.<pool>.size.min", kind: whole, rule: "1; max with mode static", lo: "1", hi: "10000", shown: "1",
			doc: "The fewest processes.",
		},
		{path: "pools.<pool>.size.max", kind: whole, required: true, lo: "1", hi: "10000", shown: "8", doc: "The most processes."},
		{path: "pools.<pool>.size.spare", kind: whole, def: "0", lo: "0", hi: "10000", doc: "Idle processes to keep ready above min."},
		{
			path: "pools.<pool>.size.mode", kind: text, def: "dynamic", enum: []string{"static", "dynamic"},
			later: map[string]string{"ondemand": "a pool keeps at least one process; use dynamic with min: 1"},
			doc:   "static: always max. dynamic: between min and max, by load.",
		},
		{
			path: "pools.<pool>.size.idle_ttl", kind: duration, def: "60s", lo: "1ms", hi: "24h",
			doc: "A process above min and spare is stopped when it has been idle this long.",
		},
		{
			path: "pools.<pool>.size.scale_up_after", kind: duration, def: "200ms", lo: "1ms", hi: "1h",
			doc: "A process is added when messages have waited this long.",
		},
		{
			path: "pools.<pool>.size.max_starting", kind: whole, reload: ActionRestart, rule: "the number of CPUs", lo: "1", hi: "10000", shown: "2",
			doc: "Processes that may be starting at once; one after three failed starts in a row.",
		},
		{
			path: "pools.<pool>.size.share", kind: text, rule: "it shares with none", shown: "resizers", pattern: `^[^\x00-\x1f]{1,255}$`, patternDoc: "a name",
			doc: "Pools with the same name here have at most max processes together, and each at least min. They go where messages wait. A pool that gets along with min does not count.",
		},
	}
}

// onlyFor has the rows that are directly below a pool shown for that one only.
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
			doc: "Where suspects run: tasks that were running when their process died. With concurrency above 1 any of them may be to blame, so each runs again alone.",
		},
		{
			path: at + ".slots", kind: whole, def: "1", lo: "0", hi: "10000",
			doc: "Processes kept for suspects while other tasks wait, but never all. With 0 suspects run like other tasks, and a death counts against all that were running.",
		},
	}
}

func recycleKeys() []key {
	const at = "pools.<pool>.recycle"
	return []key{
		{path: at, kind: section, reload: ActionRoll, modes: []string{modeProcess}, doc: "When a process is replaced by a new one, which starts first. This counts as no restart."},
		{path: at + ".max_tasks", kind: whole, def: "0", lo: "0", hi: "1000000000", doc: "After this many tasks; 0 is never."},
		{path: at + ".max_rss", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "After a task, if the process and its children use more memory; 0 is never."},
		{path: at + ".max_rss_hard", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "At once, even in the middle of a task, if they use more memory; 0 is never."},
		{path: at + ".lifetime", kind: duration, def: "0s", lo: "0s", hi: "8760h", doc: "After this long; 0s is never."},
		{path: at + ".jitter", kind: number, def: "0.15", lo: "0", hi: "1", doc: "Varies max_tasks and lifetime by up to this share, so that not all are replaced at once."},
		{path: at + ".strict", kind: boolean, def: "false", doc: "The old process gets no task beyond its limit and ends first, so that its slot is empty for a moment."},
	}
}

func logKeys() []key {
	const at = "pools.<pool>.logs"
	return []key{
		{path: at, kind: section, reload: ActionRoll, modes: withProcess(), doc: "What a process prints to stdout and stderr is logged line by line."},
		{path: at + ".max_line", kind: size, def: "16KiB", lo: "64B", hi: "1MiB", doc: "Longer lines are cut."},
		{path: at + ".rate", kind: rate, def: "500/s", lo: "0/s", hi: "1000000/s", doc: "More lines are dropped and counted; 0/s is no limit."},
		{path: at + ".burst", kind: whole, def: "1000", lo: "1", hi: "1000000", doc: "Lines that may exceed the rate at once."},
		{
			path: at + ".parse", kind: text, def: "auto", enum: []string{"auto", "text"},
			doc: "auto: a JSON object becomes level, message and attributes. text: every line is text.",
		},
		{path: at + ".tail", kind: whole, def: "64", lo: "1", hi: "10000", doc: "Last lines to keep for the report of a death."},
	}
}

// processKeys describe an OS process.
func processKeys() []key {
	const at = "pools.<pool>.process"
	rows := []key{
		{
			path: at, kind: section, reload: ActionRoll, optional: true, modes: withProcess(),
			doc: "The program that runs the tasks.",
		},
		{path: at + ".command", kind: list, required: true, shown: "[python3, -u, worker.py]", doc: "The program, found in PATH or cwd, and its arguments. There is no shell."},
		pathKey(key{
			path: at + ".cwd", rule: "that of magne-actors", doc: "Its working directory.",
			others: []string{"dir", "directory", "workdir", "working_dir", "working_directory", "chdir"},
		}),
		{path: at + ".env", kind: names, doc: "Environment variables of the process."},
		{
			path: at + ".env.<variable>", kind: text, sample: "PYTHONUNBUFFERED", shown: `"1"`,
			word: variablePattern, wordDoc: "letters, digits and _", doc: "A number needs quotes.",
		},
		{
			path: at + ".env_inherit", kind: list, def: "[PATH, LANG, TZ]",
			doc: "Variables that it inherits from magne-actors; `\"*\"` is all of them. It inherits no others.",
		},
		{path: at + ".secrets", kind: names, doc: "Environment variables whose values are never shown, not even in what the process prints."},
		{
			path: at + ".secrets.<variable>", kind: section, either: []string{"file", "env"}, sample: "DB_PASSWORD", word: variablePattern, wordDoc: "letters, digits and _",
			doc: "The value comes from either file or env, and a reload reads it again.",
		},
		pathKey(key{path: at + ".secrets.<variable>.file", doc: "A file that contains the value; newlines at its end do not count."}),
		{path: at + ".secrets.<variable>.env", kind: text, pattern: variablePattern, patternDoc: "the name of a variable", shown: "DB_PASSWORD", doc: "A variable of magne-actors."},
		{path: at + ".user", kind: text, rule: "that of magne-actors", pattern: `^[^\x00:/]+$`, patternDoc: "a name or a number in quotes", doc: "Who it runs as; needs root."},
		{path: at + ".group", kind: text, rule: "that of user", pattern: `^[^\x00:/]+$`, patternDoc: "a name or a number in quotes", doc: "Its group; needs root."},
		{path: at + ".nice", kind: whole, def: "0", lo: "-20", hi: "19", doc: "Added to the niceness of magne-actors; above 0 it yields to others."},
		{path: at + ".oom_score_adj", kind: whole, def: "0", lo: "-1000", hi: "1000", doc: "Above 0 the kernel prefers to kill it when memory runs out; 0 keeps that of magne-actors. Linux only."},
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

// variablePattern is that of the name of an environment variable.
const variablePattern = `^[A-Za-z_][A-Za-z0-9_]*$`

// scopeKeys say what belongs to a process.
func scopeKeys(at string) []key {
	return []key{
		{path: at + ".cgroup", kind: section, doc: "Limits for the process and its children. They need a delegated cgroup v2 (Linux; Delegate=yes in systemd) and are ignored without one."},
		{path: at + ".cgroup.memory_max", kind: size, def: "0", lo: "0", hi: "1024GiB", doc: "Memory; above it the kernel kills them all. 0 is no limit."},
		{path: at + ".cgroup.pids_max", kind: whole, def: "0", lo: "0", hi: "4194304", doc: "Processes and threads; 0 is no limit."},
		{path: at + ".cgroup.cpu_max", kind: percent, def: "0%", lo: "0%", hi: "102400%", doc: "CPU time; 150% is one and a half CPUs, 0% no limit."},
		{
			path: at + ".kill_scope", kind: text, def: "auto", enum: []string{"auto", "cgroup", "group", "process"},
			later: map[string]string{"pidns": "a PID namespace needs root and an init of its own in it; cgroup kills everything as well, and group all descendants"},
			doc: "What is killed with a process. cgroup: all in its cgroup. group: its process group and descendants. process: only itself. " +
				"auto: cgroup if one is delegated, else group.",
		},
		{
			path: at + ".transport", kind: text, def: "pipes", enum: []string{"pipes", "stdio"}, modes: []string{modeProcess},
			doc: "pipes: descriptor 3 for tasks, 4 for replies. stdio: 0 and 1, for programs that cannot open those; only stderr is then logged.",
		},
	}
}
