package monitor

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func TestAnUnusableTokenFileKeepsThePreviousToken(t *testing.T) {
	const first, second, read = "first-token-0123456789", "second-token-0123456789", "read-token-0123456789"
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("token", first)
	write("magne.yaml", "version: 1\npools: {work: {tasks: {hello: {builtin: echo}}}}\n"+
		"control: {listen: '127.0.0.1:9670', token: 'file:"+filepath.Join(dir, "token")+"', read_token: "+read+"}")
	f, err := config.Load(filepath.Join(dir, "magne.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	source := newTokenSource(f, slog.New(slog.NewTextHandler(&log, nil)))
	for _, step := range [][2]string{{"", first}, {second + "\n", second}, {"short", second}, {"short", second}, {read, second}} {
		write("token", step[0])
		if token, gotRead := source.current(); token != step[1] || gotRead != read {
			t.Errorf("with %q in the file: got %s and %s, want %s and %s", step[0], token, gotRead, step[1], read)
		}
	}
	if got := log.String(); strings.Count(got, "cannot use a token file") != 3 || strings.Contains(got, "0123456789") {
		t.Errorf("got %s, want each of three problems once, and no token", got)
	}
}
