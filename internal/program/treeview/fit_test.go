package treeview

import (
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/supervisor"
)

func TestTheTreeFitsEveryWidth(t *testing.T) {
	router := &supervisor.Node{
		ID: "router:notifications", Kind: "router", State: "consuming", Detail: "queue notifications",
		LastError: "EOF " + strings.Repeat("エラー and more ", 30),
	}
	root := &supervisor.Node{ID: "root", Kind: "root", State: "up", Children: []*supervisor.Node{router}}
	columns := 0
	for width := 40; width <= 200; width++ {
		text := Render(root, now, Options{Width: width, Color: true})
		lines := strings.Split(text, "\n")
		for _, line := range lines {
			if Width(line) > width {
				t.Fatalf("got a line of %d columns, want at most %d:\n%s", Width(line), width, text)
			}
		}
		shown := len(strings.Fields(lines[1]))
		if shown < columns || !strings.Contains(text, router.ID) || !strings.Contains(text, "EOF") {
			t.Fatalf("in %d columns, got less than in a narrower terminal:\n%s", width, text)
		}
		columns = shown
	}
	if want := len(treeColumns()); columns != want {
		t.Errorf("got %d columns in a wide terminal, want %d", columns, want)
	}
}

func TestALongStateIsTruncatedBeforeRunningIsHidden(t *testing.T) {
	router := &supervisor.Node{ID: "router:notifications", Kind: "router", State: "consuming", Detail: "queue notifications"}
	root := &supervisor.Node{ID: "root", Kind: "root", State: "up", Children: []*supervisor.Node{router}}
	text := Render(root, now, Options{Width: 80})
	titles := strings.Split(text, "\n")[1]
	if !strings.Contains(titles, "RUNNING") || strings.Contains(text, router.Detail) {
		t.Errorf("got\n%s\nwant the column RUNNING and a truncated state", text)
	}
}
