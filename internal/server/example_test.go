package server_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/server"
)

func Example() {
	f, err := config.Load("magne.yaml")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(server.Run(context.Background(), server.Options{
		File: "magne.yaml", Config: f, Socket: "magne.sock", Signals: server.CatchSignals(),
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)), Stderr: os.Stderr,
	}))
}
