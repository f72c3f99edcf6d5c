package workdir

import (
	"os"
	"path/filepath"
	"strings"
)

// Variable holds the path of the working directory with its links, if it has any. Replicas inherit it.
const Variable = "MAGNE_LINKED_DIR"

// releaseLink is what deployment tools call the link to the newest release.
const releaseLink = "current"

// Linked returns the path of the working directory with its links, or "" if it has none.
func Linked() string {
	named, err := os.Getwd()
	if err != nil {
		return ""
	}
	resolved := Resolve(named)
	if named != filepath.Clean(os.Getenv("PWD")) { // systemd and supervisord do not say which path they have used
		named = throughReleaseLink(resolved)
	}
	if named == resolved {
		return ""
	}
	return named
}

// Pin sets Variable, and makes filepath.Abs return paths without the link. Call it once, at the start.
func Pin() {
	named := Linked()
	if named == "" {
		return
	}
	resolved := Resolve(named)
	// Setenv fails only for a NUL byte.
	_ = os.Setenv(Variable, named)
	_ = os.Setenv("PWD", resolved)
	link, target := differingPrefixes(named, resolved)
	for _, name := range []string{"PATH", "VIRTUAL_ENV"} { // each release may have its own virtual environment
		if value := os.Getenv(name); value != "" {
			_ = os.Setenv(name, replacePrefix(value, target, link))
		}
	}
}

// throughReleaseLink returns the path of dir through a release link in one of its parents, or else dir.
func throughReleaseLink(dir string) string {
	for parent := filepath.Dir(dir); parent != filepath.Dir(parent); parent = filepath.Dir(parent) {
		link := filepath.Join(parent, releaseLink)
		if linked := replacePrefix(dir, Resolve(link), link); linked != dir {
			return linked
		}
	}
	return dir
}

func differingPrefixes(a, b string) (string, string) {
	for filepath.Base(a) == filepath.Base(b) && Same(filepath.Dir(a), filepath.Dir(b)) {
		a = filepath.Dir(a)
		b = filepath.Dir(b)
	}
	return a, b
}

// replacePrefix changes the entries of a search path that are in the directory from.
func replacePrefix(list, from, to string) string {
	entries := filepath.SplitList(list)
	for i, entry := range entries {
		if rest, err := filepath.Rel(from, entry); err == nil && filepath.IsLocal(rest) {
			entries[i] = filepath.Join(to, rest)
		}
	}
	return strings.Join(entries, string(filepath.ListSeparator))
}

// Code returns a path that follows the link, for a file or directory of the application.
func Code(path string) string { return Join(os.Getenv(Variable), path) }

// Join is like Code, with the value of Variable.
func Join(linked, path string) string {
	switch {
	case linked == "" || filepath.IsAbs(path):
		return path
	case path == "" || filepath.IsLocal(path):
		return filepath.Join(linked, path)
	}
	return linked + string(filepath.Separator) + path // filepath.Join would apply .. to the link, and not to its target
}

// Release splits the value of Variable into a release link and the rest. link is "" if it has none.
func Release(linked string) (link, rest string) {
	for link = linked; link != filepath.Dir(link); link = filepath.Dir(link) {
		target, err := os.Readlink(link)
		if err != nil {
			continue
		}
		if filepath.Base(link) == releaseLink || filepath.Base(filepath.Dir(filepath.Clean(target))) == "releases" {
			return link, strings.TrimPrefix(linked, link)
		}
	}
	return "", ""
}

// Resolve returns the absolute path without links, as far as it exists.
func Resolve(path string) string {
	path = filepath.Clean(path)
	resolved, err := filepath.EvalSymlinks(path)
	if parent := filepath.Dir(path); err != nil && parent != path {
		return filepath.Join(Resolve(parent), filepath.Base(path))
	} else if err != nil {
		return path
	}
	if dir, err := os.Getwd(); err == nil && !filepath.IsAbs(resolved) {
		return filepath.Join(Resolve(dir), resolved)
	}
	return resolved
}

// Same reports whether two paths name the same existing file or directory.
func Same(a, b string) bool {
	x, errX := os.Stat(a)
	y, errY := os.Stat(b)
	return errX == nil && errY == nil && os.SameFile(x, y)
}
