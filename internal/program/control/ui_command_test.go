package control

import (
	"strings"
	"testing"
)

func TestUICommandWorksInEveryDirectory(t *testing.T) {
	deep := "/" + strings.Repeat("d", maxPath)
	for _, tt := range []struct{ program, dir, socket, want string }{
		{"magne-actors", "/srv/shop", "/run/magne-2.sock", "magne-actors ui --socket /run/magne-2.sock"},
		{"magne-actors", "/srv/shop", "./state/run/magne.sock", "magne-actors ui --socket /srv/shop/state/run/magne.sock"},
		{"/my tools/magne-actors", "/my shop", "magne.sock", "'/my tools/magne-actors' ui --socket '/my shop/magne.sock'"},
		{"magne-actors", deep, "magne.sock", "cd " + deep + " && magne-actors ui --socket magne.sock"},
	} {
		if got := uiCommand(tt.program, tt.dir, tt.socket); got != tt.want {
			t.Errorf("got %s, want %s", got, tt.want)
		}
	}
}
