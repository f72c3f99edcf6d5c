package main

import (
	"encoding/json"
	"fmt"
	"os"

	"github.com/magne-actors/magne-actors/bench/internal/tally"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "oneshot:", err)
		os.Exit(1)
	}
}

func run() error {
	var a tally.Args
	if err := json.NewDecoder(os.Stdin).Decode(&struct{ Args [3]any }{[3]any{&a.Index, &a.Seconds, &a.Text}}); err != nil {
		return err
	}
	t, err := tally.Open(os.Getenv("BENCH_TALLY"))
	if err != nil {
		return err
	}
	t.Do(a)
	return t.Close()
}
