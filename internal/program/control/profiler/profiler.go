package profiler

import (
	"bytes"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"
)

// Path is the URL path of the list of profiles. Each profile has its name appended.
const Path = "/debug/pprof/"

const (
	binaryType = "application/octet-stream"
	textType   = "text/plain; charset=utf-8"

	maxSymbolBody = 16 << 20
)

// Named serves the profile of runtime/pprof that the request's path names, or the list of profiles.
func Named(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, Path)
	debug, _ := strconv.Atoi(r.FormValue("debug")) // the default is the binary format
	switch p := pprof.Lookup(name); {
	case name == "":
		list(w)
	case p == nil:
		fail(w, http.StatusNotFound, "there is no such profile: "+Path+" lists them")
	case r.FormValue("seconds") == "":
		snapshot(w, r, p, debug)
	case debug != 0 || duration(r, 0) == 0:
		fail(w, http.StatusBadRequest, "seconds must be a positive number, and cannot be combined with debug")
	default:
		delta(w, r, p)
	}
}

func list(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	fmt.Fprint(w, "<!doctype html><title>Profiles</title><ul>\n")
	for _, p := range pprof.Profiles() {
		fmt.Fprintf(w, "<li><a href=\"%s?debug=1\">%s</a> (%d)\n", html.EscapeString(url.PathEscape(p.Name())), html.EscapeString(p.Name()), p.Count())
	}
	fmt.Fprint(w, "<li><a href=\"profile\">profile</a> (CPU)\n<li><a href=\"trace\">trace</a>\n</ul>\n")
}

func snapshot(w http.ResponseWriter, r *http.Request, p *pprof.Profile, debug int) {
	if gc, _ := strconv.Atoi(r.FormValue("gc")); gc > 0 && p.Name() == "heap" {
		runtime.GC()
	}
	if debug == 0 {
		asFile(w, p.Name())
	} else {
		w.Header().Set("Content-Type", textType)
	}
	_ = p.WriteTo(w, debug) // fails only if the client has disconnected
}

// delta serves what has changed in p during the request's seconds.
func delta(w http.ResponseWriter, r *http.Request, p *pprof.Profile) {
	changes, err := changesOf(p, func() { wait(r, duration(r, 0)) })
	if err != nil {
		fail(w, http.StatusInternalServerError, fmt.Sprintf("the profile %s cannot be compared: %v", p.Name(), err))
		return
	}
	asFile(w, p.Name()+"-delta")
	_ = changes.Write(w) // fails only if the client has disconnected
}

func changesOf(p *pprof.Profile, wait func()) (*profile.Profile, error) {
	before, err := collect(p)
	if err != nil {
		return nil, err
	}
	wait()
	after, err := collect(p)
	if err != nil {
		return nil, err
	}
	before.Scale(-1)
	changes, err := profile.Merge([]*profile.Profile{before, after})
	if err != nil {
		return nil, err
	}
	changes.TimeNanos = after.TimeNanos
	changes.DurationNanos = after.TimeNanos - before.TimeNanos
	return changes, nil
}

func collect(p *pprof.Profile) (*profile.Profile, error) {
	var b bytes.Buffer
	if err := p.WriteTo(&b, 0); err != nil {
		return nil, err
	}
	return profile.Parse(&b)
}

// CPU serves a CPU profile of the request's seconds, by default 30.
func CPU(w http.ResponseWriter, r *http.Request) {
	record(w, r, "profile", duration(r, 30*time.Second), pprof.StartCPUProfile, pprof.StopCPUProfile)
}

// Trace serves an execution trace of the request's seconds, by default 1.
func Trace(w http.ResponseWriter, r *http.Request) {
	record(w, r, "trace", duration(r, time.Second), trace.Start, trace.Stop)
}

func record(w http.ResponseWriter, r *http.Request, name string, d time.Duration, start func(io.Writer) error, stop func()) {
	asFile(w, name)
	if err := start(w); err != nil {
		fail(w, http.StatusInternalServerError, fmt.Sprintf("the %s cannot be started: %v", name, err))
		return
	}
	defer stop()
	wait(r, d)
}

// Symbols serves the names of the functions at some addresses. They are separated by "+", in the query or
// in the body of a POST.
func Symbols(w http.ResponseWriter, r *http.Request) {
	addresses := r.URL.RawQuery
	if r.Method == http.MethodPost {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxSymbolBody))
		if err != nil {
			fail(w, http.StatusBadRequest, "the request cannot be read: "+err.Error())
			return
		}
		addresses = string(body)
	}
	w.Header().Set("Content-Type", textType)
	fmt.Fprint(w, "num_symbols: 1\n") // the pprof tool checks only that it is not 0
	for word := range strings.SplitSeq(addresses, "+") {
		address, _ := strconv.ParseUint(word, 0, 64) // no function has the address 0
		if f := runtime.FuncForPC(uintptr(address)); f != nil {
			fmt.Fprintf(w, "%#x %s\n", address, f.Name())
		}
	}
}

// duration returns the request's parameter seconds, or otherwise if that is not a positive number.
func duration(r *http.Request, otherwise time.Duration) time.Duration {
	if d, err := time.ParseDuration(r.FormValue("seconds") + "s"); err == nil && d > 0 {
		return d
	}
	return otherwise
}

func wait(r *http.Request, d time.Duration) {
	select {
	case <-time.After(d):
	case <-r.Context().Done():
	}
}

func asFile(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", binaryType)
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
}

func fail(w http.ResponseWriter, status int, text string) {
	w.Header().Del("Content-Disposition")
	w.Header().Set("X-Go-Pprof", "1") // the pprof tool then prints the text
	http.Error(w, text, status)
}
