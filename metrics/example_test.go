package metrics_test

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/metrics"
)

func Example() {
	ctx := context.Background()
	hello := magne.Job[string]{Name: "hello"}
	m, err := magne.Start(ctx, magne.Options{InMemory: true, Logger: slog.New(slog.DiscardHandler)}, hello.Do(func(context.Context, string) error { return nil }))
	if err != nil {
		fmt.Println(err)
		return
	}
	r := prometheus.NewRegistry()
	r.MustRegister(metrics.New(m.System())) // promhttp.Handler shows those of prometheus.MustRegister
	families, err := r.Gather()
	for _, f := range families {
		if f.GetName() == "magne_consuming" {
			fmt.Println(f.GetMetric()[0].GetGauge().GetValue(), err)
		}
	}
	fmt.Println(m.Stop(ctx))
	// Output:
	// 1 <nil>
	// <nil>
}
