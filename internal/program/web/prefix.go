package web

import (
	"net/http"
	"net/url"
	"strings"
)

// Prefix returns the path prefix of Public, such as /jobs, or "" if it has none. Public may include
// the web UI's own path.
func (g *Gate) Prefix() string {
	if g.Public == nil {
		return ""
	}
	path := strings.TrimSuffix(g.Public.Path, "/") + "/"
	return strings.TrimSuffix(strings.TrimSuffix(path, root), "/")
}

// stripPrefix removes the path prefix from requests that still have it. Some proxies strip it
// themselves, and requests that bypass the proxy never have it.
func (g *Gate) stripPrefix(h http.Handler) http.Handler {
	prefix := g.Prefix()
	if prefix == "" {
		return h
	}
	stripping := http.StripPrefix(prefix, h)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch path := strings.TrimSuffix(r.URL.Path, "/") + "/"; {
		case strings.HasPrefix(path, prefix+root):
			stripping.ServeHTTP(w, r)
		case path == prefix+"/" && path != root,
			path == "/" && g.isPublic(r): // a proxy may turn /jobs into /, where a relative redirect would lose the prefix
			http.Redirect(w, r, prefix+root, http.StatusSeeOther)
		default:
			h.ServeHTTP(w, r)
		}
	})
}

// isPublic reports whether the request was sent to the host of Public.
func (g *Gate) isPublic(r *http.Request) bool {
	return g.Public != nil && strings.EqualFold(r.Host, g.Public.Host)
}

// redirect sends the browser to an address relative to the request's directory. http.Redirect would
// make the address absolute, which loses a prefix that a proxy has stripped.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", "./"+to)
	w.WriteHeader(http.StatusSeeOther)
}

// origin returns the origin of u as a browser writes it: in lower case, and without a default port.
func origin(u *url.URL) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}
