package config_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func TestEachMistakeInAFirstFileGetsOneErrorThatSaysWhatToWrite(t *testing.T) {
	const (
		head    = "version: 1\npools:\n  work:\n"
		mode    = "    mode: process\n"
		process = "    process:\n      command: [python3, -m, magne_actors, tasks:worker]\n"
		good    = head + mode + process
		example = "process: {command: [python3, -m, magne_actors, tasks:worker]}"
		toPools = "each pool belongs below pools"
		indent  = "indent the settings below the pool's name"
	)
	for name, c := range map[string]struct {
		text string
		line int
		want string
	}{
		"no mode":                    {head + process, 3, "add mode: process"},
		"no mode, and its settings":  {head + process + "    size: 2\n    concurrency: 4\n    timeout: {soft: 5s}\n", 3, "add mode: process"},
		"another mode":               {head + "    mode: thread\n" + process, 5, "set mode: process"},
		"a language as the mode":     {head + "    mode: python\n" + process, 4, "use coroutine, thread, process or oneshot"},
		"no command":                 {head + mode, 3, example},
		"an empty pool":              {head, 3, `add the program that runs the tasks, as in program: "tasks:worker"`},
		"only concurrency":           {head + "    concurrency: 2\n", 4, "set mode: process"},
		"command in the pool":        {head + mode + "    command: [python3, tasks.py]\n", 5, "move it below pools.work.process"},
		"only command":               {head + "    command: [python3, tasks.py]\n", 4, "move it below pools.work.process, and add mode: process"},
		"command as text":            {head + mode + "    process:\n      command: python3 tasks.py\n", 6, "write it like [python3, "},
		"process as text":            {head + mode + "    process: python3 tasks.py\n", 5, "write process: {command: [python3, "},
		"process as a list":          {head + mode + "    process: [python3, tasks.py]\n", 5, "write process: {command: [python3, "},
		"the worker as the app":      {head + "    app: tasks:worker\n", 4, `program: "tasks:worker"`},
		"the worker as the pool":     {"version: 1\npools:\n  work: tasks:worker\n", 3, `program: "tasks:worker"`},
		"args":                       {good + "      args: [a]\n", 7, "did you mean command?"},
		"env in the pool":            {good + "    env: {A: b}\n", 7, "move it below pools.work.process"},
		"env as a list":              {good + "      env: [A=b]\n", 7, "env: {NAME: VALUE}"},
		"a list of tasks":            {good + "    tasks: [report]\n", 7, "remove it"},
		"settings of tasks":          {good + "    tasks:\n      report: {retry: 3}\n", 7, "remove it"},
		"processes":                  {good + "    processes: 4\n", 7, "did you mean workers?"},
		"replicas":                   {good + "    replicas: 4\n", 7, "did you mean workers?"},
		"retry as a number":          {good + "    retry: 3\n", 7, "write retry: {max_attempts: 3}"},
		"retries":                    {good + "    retries: 3\n", 7, "Write retry: {max_attempts: 3}"},
		"max for the attempts":       {good + "    retry: {max: 3}\n", 7, "or max_attempts: 3"},
		"an anchor":                  {good + "defaults: &d {mode: process}\n", 7, "name the key x-defaults"},
		"the broker's url in a pool": {good + "    url: amqp://u:hunter2@rabbit/\n", 7, "move it below broker"},
		"a token as the control":     {good + "control: hunter2\n", 7, "keys are expected"},
		"rate_limit":                 {good + "    rate_limit: 10/s\n", 7, "throttles: {api: {rate: 10/s}}"},
		"worker for the program":     {head + "    worker: tasks:worker\n", 4, `write program: "tasks:worker"`},
		"attempts":                   {good + "    retry: {attempts: 3}\n", 7, "did you mean max_attempts?"},
		"max_attempts in the pool":   {good + "    max_attempts: 3\n", 7, "move it below pools.work.retry"},
		"a duration without a unit":  {good + "    timeout: 30\n", 7, "write 30s"},
		"a list of queues":           {good + "    queue: [work]\n", 7, "write queue: VALUE"},
		"broker as text":             {good + "broker: amqp://u:hunter2@rabbit/\n", 7, "write broker: {url: ...}"},
		"broker_url":                 {good + "broker_url: amqp://u:hunter2@rabbit/\n", 7, "Write broker: {url: ...}"},
		"store as text":              {good + "store: postgres://u:hunter2@db/jobs\n", 7, "write store: {url: ...}"},
		"store outside the pool":     {good + "store: true\n", 7, "move this line into a pool"},
		"no version":                 {"pools:\n  work:\n" + mode + process, 1, "version: 1"},
		"pools as a list":            {"version: 1\npools:\n  - name: work\n" + mode + process, 2, "pools: {NAME: {...}}"},
		"workers for pools":          {"version: 1\nworkers:\n  work:\n" + mode + process, 2, toPools},
		"a pool without pools":       {"version: 1\nwork:\n" + mode + process, 2, toPools},
		"a pool not indented":        {"version: 1\npools:\nwork:\n" + mode + process, 3, toPools},
		"a pool without a name":      {"version: 1\npools:\n" + mode + process, 3, indent},
		"settings not indented":      {head + "  mode: process\n  process:\n    command: [a]\n", 4, indent},
		"process not indented":       {head + mode + "  process:\n    command: [a]\n", 5, indent},
		"command not indented":       {head + mode + "    process:\n    command: [a]\n", 6, "move it below pools.work.process"},
		"mode indented too far":      {head + process + "  " + mode, 6, "move it below pools.work"},
		"one space too many":         {head + mode + " " + process, 5, "indent this line like the keys around it"},
		"one space too few":          {good + "   workers: 2\n", 7, "indent it like the keys around it"},
		"no space in the first key":  {head + "    mode:process\n" + process, 4, `add a space after "mode:"`},
		"no space in a later key":    {good + "    workers:2\n", 7, `add a space after "workers:"`},
	} {
		t.Run(name, func(t *testing.T) {
			f, _ := config.ParseBare(strings.NewReader(c.text), "magne.yaml", nil)
			_, err := f.Options(nil, nil)
			errs, _ := errors.AsType[config.Errors](err)
			if len(errs) != 1 || errs[0].Line != c.line || !strings.Contains(errs[0].Message, c.want) || strings.Contains(errs[0].Message, "hunter2") {
				t.Errorf("got:\n%v\nwant one error in line %d with %q", err, c.line, c.want)
			}
		})
	}
}

func TestAPoolMayHaveTheNameOfASetting(t *testing.T) {
	const text = "version: 1\npools:\n  mode:\n  retry: {tasks: {a: {builtin: echo}}}\n  process: {workers: 2}\n  size: {mode: thread}\n"
	if f, err := config.ParseBare(strings.NewReader(text), "magne.yaml", nil); err != nil || len(f.Pools) != 4 {
		t.Errorf("got %d pools and the error %v, want 4 and none", len(f.Pools), err)
	}
}
