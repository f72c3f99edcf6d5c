package queuecmd

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
)

// TestWhoFlushes: what is named publishes the messages of that directory.
func TestWhoFlushes(t *testing.T) {
	file := &config.File{Broker: config.Broker{Spool: config.Spool{Dir: "/var/spool"}}}
	for _, tt := range []struct {
		flag string
		file *config.File
		want string
	}{
		{"", file, "`magne-actors run` or `magne-actors publish --flush` publishes them"},
		{"/var/spool", file, "`magne-actors run` or `magne-actors publish --flush` publishes them"},
		{"/tmp/x", file, "`magne-actors publish --flush --spool-dir /tmp/x` publishes them"},
		{"/tmp/it's", nil, `--spool-dir '/tmp/it'\''s'`},
	} {
		if got := (&publishFlags{spoolDir: tt.flag}).whoFlushes(tt.file); !strings.HasPrefix(got, tt.want) && !strings.Contains(got, "flush "+tt.want) {
			t.Errorf("--spool-dir %q: got %s, want %s", tt.flag, got, tt.want)
		}
	}
}
