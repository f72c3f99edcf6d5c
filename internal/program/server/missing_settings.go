package server

import (
	"maps"
	"os"
	"slices"

	"github.com/magne-actors/magne-actors/internal/private"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file compares what the workers report about their code with the configuration in force.

// programPools returns the running pools that have the key program. Any goroutine may call it.
func (in *instance) programPools() (all []appconfig.RunningPool) {
	reported := in.system.ProgramSettings(private.Access{})
	running := *in.reloads.running.Load()
	for _, name := range slices.Sorted(maps.Keys(running)) {
		if p := poolIn(running[name], name); p != nil && p.Program != "" && p.Process != nil {
			all = append(all, appconfig.RunningPool{Pool: p, Code: reported[name]})
		}
	}
	return all
}

// missingOutboxes returns the notices about outboxes that the instance does not relay. Any goroutine may call it.
func (in *instance) missingOutboxes() []supervisor.Warning {
	if in.app != nil || in.derive != nil { // there is no file to add them to
		return nil
	}
	return appconfig.MissingOutboxes(in.programPools(), os.Getenv(appconfig.OutboxVariable), in.outboxes.current())
}

// notices returns what the configuration lacks, but another instance may have. Any goroutine may call it.
func (in *instance) notices() []supervisor.Warning {
	_, settings := appconfig.MissingSettings(in.programPools())
	return append(settings, in.missingOutboxes()...)
}
