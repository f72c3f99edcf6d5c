package appconfig

import "strings"

// This file lists every option of `celery` and `celery worker`. TestOptionsAreComplete compares it with
// the installed versions of Celery, and docs/reference/framework-options.md is generated from it.

const (
	stateDB       = "revoked ids are kept in a file of that name with .magne added. Celery's own file is read at the first start"
	onlyDetach    = "Celery uses it only with --detach"
	onlyRedis     = "Celery supports it only with Redis as the broker. Use --prefetch-multiplier 1"
	replacesClass = "remove it: it replaces a part of Celery's main process, which does not run here"
	setByCelery   = "Celery's logging code sets it for its own use"
)

// withVariables adds the variable that Celery's parser reads for each flag, such as CELERY_WORKER_QUEUES.
func withVariables(prefix string, flags []Option) []Option {
	for i, o := range flags {
		name := prefix + strings.ToUpper(strings.ReplaceAll(o.Name()[2:], "-", "_"))
		if name != "CELERY_RESULT_BACKEND" && name != "CELERY_VERSION" { // see celeryVariables
			flags[i].Variables = strings.TrimSpace(o.Variables + " " + name)
		}
	}
	return flags
}

func celeryFlags() []Option {
	return withVariables("CELERY_", []Option{
		{Names: "--app -A", Handling: Honoured, Variables: "APP"},
		{Names: "--broker -b", Handling: Honoured, Variables: "BROKER_URL"},
		{Names: "--result-backend", Handling: Honoured, Variables: "RESULT_BACKEND"},
		{Names: "--loader", Handling: Honoured, Variables: "LOADER"},
		{Names: "--config", Handling: Honoured, Variables: "CONFIG_MODULE"},
		{Names: "--workdir", Handling: Honoured},
		{Names: "--skip-checks", Switch: true, Handling: Honoured, Variables: "SKIP_CHECKS"},
		{Names: "--no-color -C", Switch: true, Handling: Irrelevant, Variables: "NO_COLOR", Note: "the application's log has no colours"},
		{Names: "--quiet -q", Switch: true, Handling: Irrelevant, Note: "there is no banner"},
		{Names: "--version", Switch: true, Handling: Refused, Note: "run `magne-actors version` or `celery --version`"},
	})
}

func celeryWorkerFlags() []Option {
	return withVariables("CELERY_WORKER_", []Option{
		{Names: "--hostname -n", Handling: Honoured},
		{Names: "--queues -Q", Handling: Honoured},
		{Names: "--exclude-queues -X", Handling: Honoured},
		{Names: "--include -I", Handling: Honoured},
		{Names: "--pool -P", Handling: Honoured, Note: "prefork, solo, threads and gevent. Other pools are refused"},
		{Names: "--concurrency -c", Handling: Honoured, Note: "with prefork, each queue keeps at least one process"},
		{Names: "--autoscale", Handling: Honoured, Note: "each queue keeps at least one process"},
		{Names: "--prefetch-multiplier", Handling: Honoured, Note: "0 means no limit, as it does in the setting"},
		{Names: "--time-limit", Handling: Honoured},
		{Names: "--soft-time-limit", Handling: Honoured},
		{Names: "--max-tasks-per-child", Handling: Honoured},
		{Names: "--max-memory-per-child", Handling: Honoured},
		{Names: "--task-events --events -E", Switch: true, Handling: Honoured},
		{Names: "--without-mingle", Switch: true, Handling: Honoured},
		{Names: "--without-heartbeat", Switch: true, Handling: Honoured},
		{Names: "--heartbeat-interval", Handling: Honoured},
		{Names: "--beat -B", Switch: true, Handling: Honoured, Note: "only one of several instances runs beat"},
		{Names: "--schedule-filename --schedule -s", Handling: Honoured},
		{Names: "--scheduler", Handling: Honoured},
		{Names: "--loglevel -l", Handling: Honoured, Note: "for the application's log, which includes what tasks print. The lines of magne-actors always appear"},
		{Names: "--logfile -f", Handling: Honoured, Note: "for the application's log. The lines of magne-actors go to stderr"},
		{Names: "--pidfile", Handling: Honoured},
		{Names: "--uid", Handling: Honoured, Note: "the application is imported as that user too"},
		{Names: "--gid", Handling: Honoured},
		{Names: "--optimization -O", Handling: Irrelevant, Note: "a task never waits behind a long one while another process is free"},
		{Names: "--without-gossip", Switch: true, Handling: Irrelevant, Note: "magne-actors does not consume the events of other workers"},
		{Names: "--disable-prefetch", Switch: true, Handling: Irrelevant, Note: onlyRedis},
		{Names: "--umask", Handling: Irrelevant, Note: onlyDetach},
		{Names: "--executable", Handling: Irrelevant, Note: onlyDetach},
		{Names: "--detach -D", Switch: true, Handling: Refused, Note: "let a service manager start it in the background, as docs/deploy.md shows"},
		{Names: "--statedb -S", Handling: Honoured, Note: stateDB},
		{Names: "--purge --discard", Switch: true, Handling: Refused, Note: "run `celery purge -f` or `magne-actors queue purge` before the worker starts"},
	})
}

func celeryVariables() []Option {
	return []Option{
		{Names: "CELERY_BROKER_URL", Handling: Honoured},
		{Names: "CELERY_BROKER_READ_URL", Handling: Honoured},
		{Names: "CELERY_BROKER_WRITE_URL", Handling: Honoured},
		{Names: "CELERY_RESULT_BACKEND", Handling: Honoured},
		{Names: "CELERY_CONFIG_MODULE", Handling: Honoured},
		{Names: "CELERY_WORKER_REVOKES_MAX", Handling: Honoured},
		{Names: "CELERY_WORKER_REVOKE_EXPIRES", Handling: Honoured},
		{Names: "CELERY_RDB_HOST", Handling: Honoured},
		{Names: "CELERY_RDB_PORT", Handling: Honoured},
		{Names: "CELERY_TRACE_APP", Handling: Honoured},
		{Names: "REMAP_SIGTERM", Handling: Honoured},
		{Names: "C_FORCE_ROOT", Handling: Honoured},
		{Names: "C_IMPDEBUG", Handling: Honoured},
		{Names: "C_REMDEBUG", Handling: Honoured},
		{Names: "C_STRICT_APP", Handling: Honoured},
		{Names: "C_WARN_APP", Handling: Honoured},
		{Names: "C_WNOCONF", Handling: Honoured},
		{Names: "C_FAKEFORK", Handling: Irrelevant, Note: onlyDetach},
		{Names: "CELERY_VERSION", Handling: Irrelevant, Note: "it would make `celery` print its version and exit"},
		{Names: "CELERY_WORKER_SUCCESSFUL_MAX", Handling: Irrelevant, Note: "worker_deduplicate_successful_tasks asks the result backend each time"},
		{Names: "CELERY_WORKER_SUCCESSFUL_EXPIRES", Handling: Irrelevant, Note: "worker_deduplicate_successful_tasks asks the result backend each time"},
		{Names: "CELERY_CUSTOM_WORKER_POOL", Handling: Irrelevant, Note: "it names the class for -P custom, which is refused"},
		{Names: "CELERY_LOG_FILE", Handling: Irrelevant, Note: setByCelery},
		{Names: "CELERY_LOG_LEVEL", Handling: Irrelevant, Note: setByCelery},
		{Names: "CELERY_LOG_REDIRECT", Handling: Irrelevant, Note: setByCelery},
		{Names: "CELERY_LOG_REDIRECT_LEVEL", Handling: Irrelevant, Note: setByCelery},
		{Names: "CELERY_BENCH_EVERY", Handling: Irrelevant, Note: "Celery uses it only with CELERY_BENCH"},
		{Names: "C_BENCH_EVERY", Handling: Irrelevant, Note: "Celery uses it only with C_BENCH"},
		{Names: "C_BENCH", Handling: Refused, Note: "unset it. `magne-actors top` shows the throughput"},
		{Names: "CELERY_BENCH", Handling: Refused, Note: "unset it. `magne-actors top` shows the throughput"},
		{Names: "CELERY_RDBSIG", Handling: Refused, Note: "unset it, and call celery.contrib.rdb.set_trace() in the task"},
	}
}

func celerySettings() []Option {
	return []Option{
		{Names: "worker_pool", Handling: Honoured, Note: "as --pool"},
		{Names: "worker_concurrency", Handling: Honoured},
		{Names: "worker_prefetch_multiplier", Handling: Honoured, Note: "with the default of 4, more is prefetched while tasks are short"},
		{Names: "worker_max_tasks_per_child", Handling: Honoured},
		{Names: "worker_max_memory_per_child", Handling: Honoured},
		{Names: "worker_direct", Handling: Honoured},
		{Names: "worker_disable_rate_limits", Handling: Honoured},
		{Names: "worker_deduplicate_successful_tasks", Handling: Honoured},
		{Names: "worker_detect_quorum_queues", Handling: Honoured},
		{Names: "worker_enable_remote_control", Handling: Honoured},
		{Names: "worker_pool_restarts", Handling: Honoured, Note: "pool_restart imports the whole application again"},
		{Names: "worker_send_task_events", Handling: Honoured},
		{Names: "worker_soft_shutdown_timeout", Handling: Honoured, Note: "the worker exits as soon as its tasks have finished"},
		{Names: "worker_hijack_root_logger", Handling: Honoured},
		{Names: "worker_log_format", Handling: Honoured},
		{Names: "worker_task_log_format", Handling: Honoured},
		{Names: "worker_log_color", Handling: Honoured, Note: "with a log format of your own"},
		{Names: "worker_redirect_stdouts", Handling: Honoured},
		{Names: "worker_redirect_stdouts_level", Handling: Honoured},
		{Names: "worker_timer_precision", Handling: Honoured, Note: "for the timer of bootsteps"},
		{
			Names: "worker_cancel_long_running_tasks_on_connection_loss", Handling: Irrelevant, Warn: true,
			Note: "a task keeps running when the connection is lost. This instance does not start it a second time when it is redelivered, but another one may",
		},
		{Names: "worker_enable_prefetch_count_reduction", Handling: Irrelevant, Note: "tasks that still run after a lost connection keep their processes, so no more tasks run than -c allows"},
		{Names: "worker_enable_soft_shutdown_on_idle", Handling: Irrelevant, Note: "it protects tasks with an eta on Redis and SQS. Here they return to their queue at every shutdown"},
		{Names: "worker_eta_task_limit", Handling: Irrelevant, Note: "a pool keeps at most 5,000 tasks with an eta in memory, and the others wait on the broker"},
		{Names: "worker_disable_prefetch", Handling: Irrelevant, Note: onlyRedis},
		{Names: "worker_lost_wait", Handling: Irrelevant, Note: "all replies of a process are read before its exit is handled"},
		{Names: "worker_pool_putlocks", Handling: Irrelevant, Note: "it is a detail of Celery's own process pool"},
		{Names: "worker_proc_alive_timeout", Handling: Irrelevant, Note: "a process has the pool's start_timeout, 5 minutes, to start"},
		{Names: "worker_state_db", Handling: Honoured, Note: "as --statedb"},
		{Names: "worker_autoscaler", Handling: Refused, Note: replacesClass + ". --autoscale works without it"},
		{Names: "worker_consumer", Handling: Refused, Note: replacesClass},
		{Names: "worker_timer", Handling: Refused, Note: replacesClass},
		{Names: "worker_agent", Handling: Refused, Note: "remove it, and run the agent as a program of its own"},
	}
}
