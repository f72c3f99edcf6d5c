package appconfig

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/magne-actors/magne-actors/internal/sdkenv"
	"github.com/magne-actors/magne-actors/internal/warning"
	"github.com/magne-actors/magne-actors/internal/workdir"
	"github.com/magne-actors/magne-actors/internal/workerprogram"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Warnings returns what will probably keep the program's jobs from running. getenv reads the variables of run.
func (p *Program) Warnings(getenv func(string) string) (all []supervisor.Warning) {
	add := func(kind, cause, remedy string) {
		all = append(all, supervisor.Warning{Kind: kind, Name: "program", Cause: cause, Remedy: remedy})
	}
	ours := sdkenv.Broker(getenv)
	theirs := sdkenv.Broker(func(name string) string { return cmp.Or(p.Variables[name], getenv(name)) })
	if p.OtherBroker != "" {
		add(warning.OtherBroker, fmt.Sprintf("The program's Jobs sends to %s, which is not the broker that run consumes from.", p.OtherBroker),
			"Remove the URL from Jobs, and set MAGNE_BROKER_URL to use RabbitMQ.")
	} else if theirs != ours {
		add(warning.OtherBroker, fmt.Sprintf("The program sends to %s, but run consumes from %s. It sets a variable while it loads, perhaps from .env, which run does not read.", theirs, ours),
			"Export MAGNE_BROKER_URL or MAGNE_BROKER_EMBEDDED_LISTEN before you start run, for example with `set -a; . ./.env`.")
	}
	if slices.ContainsFunc(p.Command, workerprogram.IsTypeScript) && wantsDecoratorMetadata() {
		add(warning.DecoratorMetadata, "tsconfig.json has emitDecoratorMetadata, which only the TypeScript compiler honours. Services that NestJS injects by their type will be undefined.",
			"Compile the application, and run the result, as in `magne-actors run dist/worker.js`.")
	}
	return all
}

func wantsDecoratorMetadata() bool {
	text, _ := os.ReadFile(workdir.Code("tsconfig.json")) // it is optional, and may have comments
	text = regexp.MustCompile(`(?m)^\s*(//|/\*).*`).ReplaceAll(text, nil)
	return regexp.MustCompile(`"emitDecoratorMetadata"\s*:\s*true`).Match(text)
}
