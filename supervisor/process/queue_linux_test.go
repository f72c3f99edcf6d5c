package process

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/mwp"
	"github.com/magne-actors/magne-actors/internal/osproc"
)

func TestTakingBackKeepsOtherFrames(t *testing.T) {
	host, err := NewHost(HostOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	p, err := start(t.Context(), host, Spec{Command: []string{"/bin/sleep", "1000"}, Transport: osproc.Frames}, func(error) {})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { p.Kill(); <-p.Done(); p.In.Close(); p.Out.Close() }()
	if !p.Packets() {
		t.Skip("this system's pipes have no packets")
	}
	drain := mwp.Frame{Type: mwp.Drain}
	w := mwp.NewWriter(p.In, mwp.Limits{})
	for _, f := range []mwp.Frame{{Type: mwp.Task, ID: 4, Name: "a"}, {Type: mwp.Task, ID: 5, Name: "a"}, drain} {
		if err := w.Write(&f); err != nil {
			t.Fatal(err)
		}
	}
	var again bytes.Buffer
	c := &child{opts: withDefaults(Options{})}
	if diff := cmp.Diff([]uint64{4, 5}, c.takeBack(p, &pipeWriter{w: &again})); diff != "" {
		t.Error(diff)
	}
	if got, want := again.String(), string(mwp.AppendHeader(nil, &drain)); got != want {
		t.Errorf("written again: got %q, want %q", got, want)
	}
}
