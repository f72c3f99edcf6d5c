package web

import (
	"html"
	"io"
	"io/fs"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// An absolute path would leave the prefix of a reverse proxy. Write href="dead", not href="/ui/dead".
func TestTemplatesAndScriptsHaveNoAbsolutePath(t *testing.T) {
	absolute := regexp.MustCompile(`.*(/ui\b|(href|action|src)=["']?/|(fetch|url)\(["'\x60]?/).*`)
	names, err := fs.Glob(files, "*/*")
	if err != nil || len(names) == 0 {
		t.Fatalf("got %d files, %v", len(names), err)
	}
	for _, name := range names {
		content, _ := files.ReadFile(name)
		for _, line := range absolute.FindAll(content, -1) {
			t.Errorf("%s: got an absolute path, want a relative one: %s", name, line)
		}
	}
}

// proxied is a browser that reaches the web UI through a proxy that terminates TLS and changes the
// Host header.
type proxied struct {
	*testing.T
	client *http.Client
	origin string
}

// behindProxy serves the web UI at /jobs/ui/. The proxy removes strip from each path.
func behindProxy(t *testing.T, strip string) *proxied {
	t.Helper()
	front := httptest.NewUnstartedServer(nil)
	public := &url.URL{Scheme: "https", Host: front.Listener.Addr().String(), Path: "/jobs/"}
	back := httptest.NewServer((&Gate{Address: "localhost:1", Public: public, Token: "change"}).Before(read(newShop().page(t))))
	t.Cleanup(back.Close)
	target, _ := url.Parse(back.URL)
	mux := http.NewServeMux()
	mux.Handle("/jobs/", http.StripPrefix(strip, &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}))
	front.Config.Handler = mux
	front.StartTLS()
	t.Cleanup(front.Close)
	b := &proxied{t, front.Client(), front.URL}
	b.client.Jar, _ = cookiejar.New(nil)
	return b
}

// open follows redirects, checks the status, and returns the final address and the body. With a form
// it sends a POST request.
func (b *proxied) open(address, form string, want int) (*url.URL, string) {
	b.Helper()
	r, _ := http.NewRequestWithContext(b.Context(), http.MethodGet, address, strings.NewReader(form))
	if form != "" {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Origin", b.origin)
	}
	response, err := b.client.Do(r)
	if err != nil {
		b.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != want {
		b.Fatalf("%s %s: got status %d at %s, want %d", r.Method, address, response.StatusCode, response.Request.URL, want)
	}
	return response.Request.URL, string(body)
}

// crawl checks that every link and form that can be reached from start stays below start. It opens
// one link to each path, and returns the paths.
func (b *proxied) crawl(start string) map[string]bool {
	links := regexp.MustCompile(`(href|src|action)="([^"]*)"`)
	seen := map[string]bool{}
	for queue := []string{start}; len(queue) > 0; queue = queue[1:] {
		at, body := b.open(queue[0], "", http.StatusOK)
		for _, m := range links.FindAllStringSubmatch(body, -1) {
			switch to, err := at.Parse(html.UnescapeString(m[2])); {
			case err != nil || to.Host == at.Host && !strings.HasPrefix(to.String(), start):
				b.Errorf("%s: got %s, want an address below %s", at, m[0], start)
			case m[1] != "action" && to.Host == at.Host && !seen[to.Path]:
				seen[to.Path], queue = true, append(queue, to.String())
			}
		}
	}
	return seen
}

func TestBehindAProxyWithAPrefix(t *testing.T) {
	for name, strip := range map[string]string{"stripped": "/jobs", "kept": ""} {
		t.Run(name, func(t *testing.T) {
			b := behindProxy(t, strip)
			ui := b.origin + "/jobs/ui/"
			for _, path := range []string{"/jobs/", "/jobs/ui"} {
				if at, _ := b.open(b.origin+path, "", http.StatusUnauthorized); at.String() != ui {
					t.Errorf("%s: got %s, want %s", path, at, ui)
				}
			}
			_, form := b.open(ui+"pool?name=mail", "", http.StatusUnauthorized)
			instance.Contains(t, form, `action="sign-in"`, `name="next" value="pool?name=mail"`)
			if at, _ := b.open(ui+"sign-in", "token=change&next=pool?name=mail", http.StatusOK); at.String() != ui+"pool?name=mail" {
				t.Errorf("after signing in: got %s, want the pool's view", at)
			}
			for _, outside := range []*url.URL{
				{Scheme: "https", Host: strings.TrimPrefix(b.origin, "https://"), Path: "/shop/"},
				{Scheme: "https", Host: strings.TrimPrefix(b.origin, "https://"), Path: "/ui/"},
			} {
				if got := b.client.Jar.Cookies(outside); len(got) > 0 {
					t.Errorf("%s: got %v, want no cookie", outside, got)
				}
			}
			seen := b.crawl(ui)
			for _, path := range []string{"pool", "jobs", "job", "dead", "delayed", "fleet", "static/page.js"} {
				if !seen["/jobs/ui/"+path] {
					t.Errorf("got no link to %s", path)
				}
			}
			b.open(ui+"dead/read", "now=1", http.StatusOK)
			own := b.origin
			b.origin = "https://other.example"
			b.open(ui+"dead/read", "now=1", http.StatusForbidden)
			b.origin = own
			b.open(ui+"sign-out", "now=1", http.StatusUnauthorized)
		})
	}
}

func TestPublicURL(t *testing.T) {
	for public, want := range map[string]string{
		"https://Example.com:443":      "https://example.com/ui/",
		"https://example.com/ui/":      "https://example.com/ui/",
		"http://example.com:8080/a/b":  "http://example.com:8080/a/b/ui/",
		"https://example.com/jobs/ui":  "https://example.com/jobs/ui/",
		"https://example.com/jobs-ui/": "https://example.com/jobs-ui/ui/",
	} {
		u, _ := url.Parse(public)
		g := &Gate{Public: u}
		if got := g.URL(); got != want {
			t.Errorf("%s: got %s, want %s", public, got, want)
		}
		if got := ask(g.Before(http.NotFoundHandler()), "GET static/page.css", "Host", "example.com").Code; got != http.StatusOK {
			t.Errorf("%s: got status %d for its host, want 200", public, got)
		}
	}
}

// An ingress that rewrites /jobs(/|$)(.*) forwards both /jobs and /jobs/ as /.
func TestRootRedirectKeepsThePrefix(t *testing.T) {
	h := (&Gate{Public: &url.URL{Scheme: "https", Host: "example.com", Path: "/jobs"}}).Before(http.NotFoundHandler())
	for address, want := range map[string]string{"http://example.com/": "/jobs/ui/", "http://localhost/": "./ui/"} {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, address, nil))
		if got := w.Header().Get("Location"); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}
