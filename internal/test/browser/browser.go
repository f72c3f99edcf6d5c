package browser

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// Special keys for Press, as WebDriver key codes.
const (
	Tab    = "\ue004"
	Enter  = "\ue007"
	Escape = "\ue00c"
)

// Browser controls one window of a headless Chromium.
type Browser struct {
	Downloads string // directory that downloads are saved to

	t   testing.TB
	url string // base URL of the WebDriver session
}

type object = map[string]any

// Start starts a browser with a 1280×800 window. It is closed when the test ends.
func Start(t testing.TB) *Browser {
	t.Helper()
	testenv.Integration(t)
	chromium := testenv.Program(t, "chromium")
	address := instance.FreeAddress(t)
	_, port, _ := net.SplitHostPort(address)
	b := &Browser{t: t, url: "http://" + address, Downloads: t.TempDir()}
	instance.Follow(t, instance.Prepare("", testenv.Program(t, "chromedriver"), "--port="+port))
	testenv.Eventually(t, "chromedriver answers", func() (bool, any) {
		err := b.try(http.MethodGet, "/status", nil, nil)
		return err == nil, err
	})
	var session struct{ SessionID string }
	b.do("/session", object{"capabilities": object{"alwaysMatch": object{"goog:chromeOptions": object{
		"binary": chromium, "args": flags(), "prefs": object{"download.default_directory": b.Downloads},
	}}}}, &session)
	b.url += "/session/" + session.SessionID
	t.Cleanup(b.end)
	b.Screen(1280, 800, "light")
	return b
}

func flags() []string {
	all := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--disable-dev-shm-usage", "--hide-scrollbars", "--font-render-hinting=none",
		"--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
		"--remote-debugging-pipe", // makes Chromium exit when chromedriver does, even if that is killed
	}
	if os.Geteuid() == 0 {
		all = append(all, "--no-sandbox") // Chromium refuses to start as root with its sandbox
	}
	return all
}

func (b *Browser) end() {
	defer b.try(http.MethodDelete, "", nil, nil) //nolint:errcheck // chromedriver is killed right after this
	var console []struct{ Level, Source, Message string }
	b.do("/se/log", object{"type": "browser"}, &console)
	for _, line := range console {
		if line.Level == "SEVERE" && line.Source != "network" {
			b.t.Errorf("the browser's console: %s", line.Message)
		}
	}
}

func (b *Browser) try(method, path string, in object, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	r, err := http.NewRequest(method, b.url+path, &body)
	if err != nil {
		return err
	}
	w, err := (&http.Client{Timeout: 2 * testenv.Timeout}).Do(r)
	if err != nil {
		return err
	}
	defer w.Body.Close()
	if w.StatusCode == http.StatusOK {
		return json.NewDecoder(w.Body).Decode(&struct{ Value any }{out})
	}
	var failure struct{ Value struct{ Message string } }
	_ = json.NewDecoder(w.Body).Decode(&failure) // without a message, the HTTP status is enough
	return fmt.Errorf("browser: %s: %s: %s", path, w.Status, failure.Value.Message)
}

func (b *Browser) do(path string, in object, out any) {
	b.t.Helper()
	if err := b.try(http.MethodPost, path, in, out); err != nil {
		b.t.Fatal(err)
	}
}

// Screen sets the window size and the preferred colour scheme, "light" or "dark".
func (b *Browser) Screen(width, height int, scheme string) {
	b.t.Helper()
	b.do("/goog/cdp/execute", object{"cmd": "Emulation.setDeviceMetricsOverride", "params": object{"width": width, "height": height, "deviceScaleFactor": 1.5, "mobile": false}}, nil)
	b.do("/goog/cdp/execute", object{"cmd": "Emulation.setEmulatedMedia", "params": object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}}}, nil)
}

// Open navigates to url and waits until the page has loaded.
func (b *Browser) Open(url string) {
	b.t.Helper()
	b.do("/url", object{"url": url}, nil)
}

// Reload reloads the page, as the browser's button does.
func (b *Browser) Reload() {
	b.t.Helper()
	b.do("/refresh", object{}, nil)
}

// Eval evaluates a JavaScript expression and returns its value as a string.
func (b *Browser) Eval(expression string) (value string) {
	b.t.Helper()
	b.do("/execute/sync", object{"script": "return String(" + expression + ")", "args": []any{}}, &value)
	return value
}

// Sees waits until each of the texts is visible on the page.
func (b *Browser) Sees(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		testenv.Eventually(b.t, "the page says "+text, func() (bool, any) {
			var shown string
			if err := b.try(http.MethodPost, "/execute/sync", object{"script": "return document.body.innerText", "args": []any{}}, &shown); err != nil {
				return false, err // the page is navigating; try again
			}
			return strings.Contains(shown, text), shown
		})
	}
}

// Click waits for a visible link or button whose label starts with text, and clicks the first one.
func (b *Browser) Click(text string) {
	b.t.Helper()
	const find = `
		const found = [...document.querySelectorAll("a, button")].find((e) => e.checkVisibility() && e.innerText.trim().startsWith(arguments[0]));
		if (!found) throw new Error("there is none in: " + document.body.innerText);
		return found`
	testenv.Eventually(b.t, "a click on "+text, func() (bool, any) {
		var element map[string]string
		err := b.try(http.MethodPost, "/execute/sync", object{"script": find, "args": []any{text}}, &element)
		for _, id := range element {
			err = b.try(http.MethodPost, "/element/"+id+"/click", object{}, nil)
		}
		return err == nil, err
	})
}

// Press presses the keys, one after the other.
func (b *Browser) Press(keys string) {
	b.t.Helper()
	var actions []object
	for _, key := range keys {
		actions = append(actions, object{"type": "keyDown", "value": string(key)}, object{"type": "keyUp", "value": string(key)})
	}
	b.do("/actions", object{"actions": []object{{"type": "key", "id": "keyboard", "actions": actions}}}, nil)
}

// Screenshot saves the window's content as a PNG file.
func (b *Browser) Screenshot(file string) {
	b.t.Helper()
	var png []byte
	err := b.try(http.MethodGet, "/screenshot", nil, &png)
	if err == nil {
		err = os.WriteFile(file, png, 0o644)
	}
	if err != nil {
		b.t.Fatal(err)
	}
}
