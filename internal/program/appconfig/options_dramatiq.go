package appconfig

// dramatiqOptions lists every flag and environment variable of `dramatiq`.
func dramatiqOptions() []Option {
	const onlyWatch = "Dramatiq uses it only with --watch"
	return []Option{
		{Names: "--processes -p", Handling: Honoured, Note: "each queue keeps at least one process"},
		{Names: "--threads -t", Handling: Honoured},
		{Names: "--path -P", Handling: Honoured},
		{Names: "--queues -Q", Handling: Honoured},
		{Names: "--pid-file", Handling: Honoured},
		{Names: "--log-file", Handling: Honoured, Note: "a new file is readable only by its owner"},
		{Names: "--skip-logging", Switch: true, Handling: Honoured},
		{Names: "--verbose -v", Switch: true, Handling: Honoured},
		{Names: "--fork-function -f", Handling: Honoured},
		{Names: "--worker-shutdown-timeout", Handling: Honoured, Note: "an actor that has not finished by then runs again later. Its process is killed about 3 s after the timeout, without calling `after_worker_shutdown`"},
		{Names: "--worker-fork-timeout", Handling: Irrelevant, Note: "fork functions start without waiting for the workers"},
		{Names: "--use-spawn", Switch: true, Handling: Irrelevant, Note: "each process imports the application itself"},
		{Names: "--watch-use-polling", Switch: true, Handling: Irrelevant, Note: onlyWatch},
		{Names: "--watch-include -i", Handling: Irrelevant, Note: onlyWatch},
		{Names: "--watch-exclude -x", Handling: Irrelevant, Note: onlyWatch},
		{Names: "--watch", Handling: Refused, Note: "run `magne-actors worker restart POOL` or send SIGHUP to load new code"},
		{Names: "--version", Switch: true, Handling: Refused, Note: "run `magne-actors version` or `dramatiq --version`"},

		{Names: "dramatiq_queue_prefetch", Handling: Honoured},
		{Names: "dramatiq_dead_message_ttl", Handling: Honoured, Note: "a dead-letter queue that exists already keeps its own value"},
		{Names: "dramatiq_group_callback_barrier_ttl", Handling: Honoured},
		{Names: "dramatiq_prom_db", Handling: Honoured},
		{Names: "dramatiq_prom_host", Handling: Honoured},
		{Names: "dramatiq_prom_port", Handling: Honoured},
		{Names: "dramatiq_delay_queue_prefetch", Handling: Irrelevant, Note: "at most 5,000 delayed messages of a queue wait in memory, and the others on the broker"},
		{Names: "dramatiq_restart_delay", Handling: Irrelevant, Note: "magne-actors reconnects to the broker with its own backoff"},
		{Names: "dramatiq_worker_timeout", Handling: Irrelevant, Note: "the workers do not poll"},
		{Names: "dramatiq_lua_max_stack", Handling: Irrelevant, Note: "it is for the Redis broker"},
	}
}
