package server

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/program/appconfig"
)

func TestTheCommandsOfCeleryAndDramatiqIgnoreTheOutboxVariable(t *testing.T) {
	const text = "version: 1\npools: {work: {tasks: {hello: {builtin: echo}}}}"
	f, err := config.Parse(strings.NewReader(text), "magne.yaml", []string{config.OutboxVariable + "=sqlite:app.db"})
	if err != nil {
		t.Fatal(err)
	}
	for app, want := range map[*appconfig.App]int{nil: 1, {}: 0} {
		if got := len(newPrograms(&instance{app: app}).withOutboxes(f).Outboxes); got != want {
			t.Errorf("with the application %v: got %d outboxes, want %d", app, got, want)
		}
	}
}
