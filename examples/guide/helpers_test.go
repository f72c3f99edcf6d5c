package guide_test

import (
	"context"
	"log/slog"

	magne "github.com/magne-actors/magne-actors"
)

// start runs jobs on a broker in memory, without a log. Call stop at the end of the sample.
func start(o magne.Options, roles ...magne.Role) (m *magne.Runtime, stop func()) {
	o.InMemory = true
	o.Logger = slog.New(slog.DiscardHandler)
	m, err := magne.Start(context.Background(), o, roles...)
	check(err)
	return m, func() { check(m.Stop(context.Background())) }
}

// check ends the sample if err is not nil.
func check(err error) {
	if err != nil {
		panic(err)
	}
}
