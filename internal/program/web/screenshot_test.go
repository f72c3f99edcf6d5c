package web

import (
	"flag"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
)

var screenshots = flag.String("screenshots", "", "the `directory` for pictures of each view; see scripts/screenshot.sh")

// TestScreenshots takes a picture of each view, and checks that none is wider than its screen.
func TestScreenshots(t *testing.T) {
	if *screenshots == "" {
		t.Skip("run by hand: scripts/screenshot.sh")
	}
	s := newShop()
	s.jobs.addOrder()
	s.Options.Tasks = newShopTasks()
	server := httptest.NewServer(s.page(t))
	defer server.Close()
	b := browser.Start(t)
	picture := func(view string) {
		for _, s := range []struct {
			suffix, scheme string
			width          int
		}{{"-phone", "light", 390}, {"-dark", "dark", 1200}, {"", "light", 1200}} {
			b.Screen(s.width, 400, s.scheme)
			height, _ := strconv.Atoi(b.Eval("document.documentElement.scrollHeight"))
			b.Screen(s.width, height, s.scheme)
			b.Screenshot(filepath.Join(*screenshots, view+s.suffix+".png"))
			if got := b.Eval("document.documentElement.scrollWidth"); got != strconv.Itoa(s.width) {
				t.Errorf("%s%s: got a width of %s, want %d", view, s.suffix, got, s.width)
			}
		}
	}
	b.Open(server.URL + root)
	picture("pools")
	b.Open(server.URL + root + "jobs")
	picture("jobs")
	b.Click("create_invoice")
	b.Sees("First failed at")
	picture("job")
	b.Open(server.URL + root + "job?id=order-17")
	picture("steps")
	b.Open(server.URL + root + "dead?pool=invoices")
	b.Click("Replay all")
	picture("dead")
	b.Open(server.URL + root + "delayed")
	b.Click("Change time")
	picture("delayed")
	b.Open(server.URL + root + "schedules")
	b.Click("Pause")
	picture("schedules")
	b.Open(server.URL + root + "fleet")
	b.Sees("health checked")
	picture("fleet")
	b.Open(server.URL + root + "pool?name=invoices")
	picture("pool")
	server.Close()
	b.Sees("No answer since 14:32:47")
	picture("lost")
}
