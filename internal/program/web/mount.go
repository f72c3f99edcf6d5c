package web

import (
	"context"
	"net/http"
	"strings"
)

// Mount returns a handler that serves page at a path of an application's own HTTP server, which
// authenticates the users. It also accepts requests from which a router has removed that path.
func Mount(page http.Handler, path string, readOnly bool) http.Handler {
	who := visitor{role: operator}
	if readOnly {
		who.role = reader
	}
	prefix := strings.TrimSuffix("/"+strings.Trim(path, "/"), "/")
	return secured(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if sent, _, _ := strings.Cut(r.RequestURI, "?"); sent == prefix && prefix != "" {
			redirect(w, prefix[strings.LastIndex(prefix, "/")+1:]+"/") // relative links need the slash
			return
		}
		view := strings.TrimPrefix(r.URL.Path, prefix+"/")
		if strings.HasPrefix(r.RequestURI, prefix+r.URL.Path) { // a router has removed the prefix, and the rest may begin like it
			view = r.URL.Path
		}
		r = r.Clone(context.WithValue(r.Context(), visitorKey{}, who))
		r.URL.Path = root + strings.TrimPrefix(view, "/")
		r.URL.RawPath = ""
		page.ServeHTTP(w, r)
	}), nil)
}
