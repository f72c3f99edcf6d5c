package control

import (
	"context"
	"errors"
	"testing"
)

func TestStorageIsOfferedOnlyOnTheSocket(t *testing.T) {
	want := Storage{BrokerDir: "/data", Store: StoreSQLite, StoreFile: "/data/jobs.db", SpoolDir: "/spool"}
	src := Source{Tree: sampleTree, Storage: func(context.Context) (Storage, error) { return want, nil }}
	if got, err := (Client{Socket: start(t, src)}).Storage(t.Context()); got != want || err != nil {
		t.Errorf("on the socket: got %+v and %v, want %+v", got, err, want)
	}
	address, _ := overTCP(t, TCP{Address: "127.0.0.1:0", Token: token}, src)
	if _, err := (Client{Address: address, Token: token}).Storage(t.Context()); !errors.Is(err, ErrNotOffered) {
		t.Errorf("over TCP: got %v, want ErrNotOffered", err)
	}
}
