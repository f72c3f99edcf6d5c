package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

func parseOutbox(name, outbox string) (*config.File, error) {
	return config.Parse(strings.NewReader("version: 1\npools: {p: {}}\noutboxes: {shop: "+outbox+"}"), name, nil)
}

func TestInvalidOutboxes(t *testing.T) {
	for outbox, want := range map[string]string{
		`{}`:                                 "outboxes.shop.url: missing",
		`{url: "mysql://u:hunter2@db/shop"}`: "postgres://user:password@host/database",
		`{url: "postgres://u:a@hunter2@db"}`: "write %40 for @",
		`{url: "sqlite://shop.db"}`:          "write the path directly after sqlite:",
		`{url: "sqlite:a", send_to: ["["]}`:  "is not a pattern",
	} {
		_, err := parseOutbox("magne.yaml", outbox)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v, want one error with %q and without the password", outbox, err, want)
		}
	}
}

func TestOutboxFileBesideTheConfiguration(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "shop.db"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := parseOutbox(filepath.Join(dir, "magne.yaml"), `{url: "sqlite:shop.db"}`)
	if got, want := f.Outboxes["shop"].URL.Reveal(), "sqlite:"+filepath.Join(dir, "shop.db"); err != nil || got != want {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}
