package e2e_test

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const nginxConfig = `daemon off; master_process off; user root root; # the default group may not exist
pid nginx.pid; error_log stderr;
events {}
http {
  access_log off;
  client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
  server {
    listen %s ssl; ssl_certificate tls.pem; ssl_certificate_key tls.pem;
    %s
    location / { return 404; }
  }
}`

// locationInTheManual returns the manual's location block, with target as the address of the instance.
func locationInTheManual(t *testing.T, target string) string {
	t.Helper()
	page, err := os.ReadFile(testenv.File(t, "docs/reference/web-ui.md"))
	block := regexp.MustCompile(`(?ms)^location /jobs/ \{.*?^\}`).Find(page)
	if err != nil || block == nil {
		t.Fatalf("got no location block from the manual: %v", err)
	}
	return strings.Replace(string(block), "http://127.0.0.1:9671", target, 1)
}

// nginx terminates TLS at address and forwards /jobs/ to target. It returns a client that trusts it.
func nginx(t *testing.T, address, target string) *http.Client {
	t.Helper()
	s := httptest.NewTLSServer(nil) // only for its certificate and client
	t.Cleanup(s.Close)
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	both := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	dir := t.TempDir()
	config := filepath.Join(dir, "nginx.conf")
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, "tls.pem"), both, 0o600), os.WriteFile(config, fmt.Appendf(nil, nginxConfig, address, locationInTheManual(t, target)), 0o600)); err != nil {
		t.Fatal(err)
	}
	// bin/nginx is a shell script that sets another prefix, so start the program itself.
	p := instance.Follow(t, instance.Prepare(dir, testenv.Conda(t, "kubernetes", "../sbin/nginx"), "-p", dir, "-e", "stderr", "-c", config))
	client := s.Client()
	client.Jar, _ = cookiejar.New(nil)
	testenv.Eventually(t, "nginx listens", func() (bool, any) {
		p.Running()
		r, err := client.Get("https://" + address)
		if err == nil {
			r.Body.Close()
		}
		return err == nil, err
	})
	return client
}

// The web UI shares its port with the control API here, which must recognize the prefix too.
func TestWebUIBehindNginx(t *testing.T) {
	t.Parallel()
	const token = "a-token-0123456789"
	for name, path := range map[string]string{"prefix stripped": "/", "prefix kept": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			front, back := instance.FreeAddress(t), instance.FreeAddress(t)
			public := "https://" + front + "/jobs/"
			a := instance.Start(t, instance.Setup{
				Pools: "p: {tasks: {t: {builtin: echo}}}",
				Env:   []string{"MAGNE_CONTROL_LISTEN=" + back, "MAGNE_CONTROL_TOKEN=" + token, "MAGNE_CONTROL_WEB_URL=" + public},
			})
			a.Says("control address open")
			client := nginx(t, front, "http://"+back+path)
			for _, step := range []struct {
				method, path, form string
				status             int
				endsAt, text       string
			}{
				{"GET", "", "", 401, "ui/", "Sign in"},
				{"GET", "ui/static/page.css", "", 200, "ui/static/page.css", "button"},
				{"POST", "ui/sign-in", "next=pool%3Fname=p&token=" + token, 200, "ui/pool?name=p", "Sign out"},
				{"POST", "ui/order", "verb=pause&on=p", 200, "ui/order", "The pool is paused until"},
				{"POST", "ui/sign-out", "", 401, "ui/", "Sign in"},
			} {
				request, _ := http.NewRequestWithContext(t.Context(), step.method, public+step.path, strings.NewReader(step.form))
				request.Header = http.Header{"Origin": {"https://" + front}, "Content-Type": {"application/x-www-form-urlencoded"}}
				r, err := client.Do(request)
				if err != nil {
					t.Fatal(err)
				}
				body, _ := io.ReadAll(r.Body)
				r.Body.Close()
				if r.StatusCode != step.status || r.Request.URL.String() != public+step.endsAt || !strings.Contains(string(body), step.text) {
					t.Fatalf("got status %d at %s, want %+v\n%s", r.StatusCode, r.Request.URL, step, body)
				}
			}
		})
	}
}
