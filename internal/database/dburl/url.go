package dburl

import (
	"errors"
	"net/url"
	"strings"
)

// URL is the part of a database's URL that is safe to show.
type URL struct {
	Path     string // the SQLite file; empty for PostgreSQL
	Database string // the name of the PostgreSQL database, as the URL's path has it

	text string
}

// String returns the URL without its password, and without any parameters but host and port.
func (u URL) String() string { return u.text }

// Parse checks that raw is postgres://..., postgresql://... or sqlite:PATH. As in SQLAlchemy, the
// scheme may name a driver after a plus sign, which is ignored. Its errors do not quote raw.
func Parse(raw string) (URL, error) {
	scheme, rest, _ := strings.Cut(raw, ":")
	scheme, _, _ = strings.Cut(scheme, "+")
	switch {
	case scheme == "sqlite":
		return parseSQLite(rest)
	case (scheme == "postgres" || scheme == "postgresql") && strings.HasPrefix(rest, "//"):
		return parsePostgres(scheme, rest[2:])
	default:
		return URL{}, errors.New("not a database URL: write postgres://USER:PASSWORD@HOST/DATABASE or sqlite:PATH")
	}
}

func parseSQLite(path string) (URL, error) {
	// As in SQLAlchemy and dj-database-url, sqlite:///a.db is relative and sqlite:////a.db is absolute.
	path, slashes := strings.CutPrefix(path, "///")
	if slashes {
		path, _, _ = strings.Cut(path, "?")
	}
	switch {
	case path == "", path == ":memory:":
		return URL{}, errors.New("the URL names no file: write sqlite:PATH, for example sqlite:shop.db")
	case strings.HasPrefix(path, "//"):
		return URL{}, errors.New("write the path directly after sqlite:, for example sqlite:shop.db or sqlite:/var/lib/shop.db")
	}
	return URL{Path: path, text: "sqlite:" + path}, nil
}

func parsePostgres(scheme, rest string) (URL, error) {
	text := scheme + "://"
	if login, after, found := strings.Cut(rest, "@"); found {
		// A driver would take a part of such a password for the host or the database, and show it in errors.
		if strings.ContainsAny(login, "/?#") || strings.Contains(after, "@") {
			return URL{}, errors.New("the URL is ambiguous: in the user name, the password and the parameters, write %40 for @, %2F for /, %3F for ? and %23 for #")
		}
		user, _, _ := strings.Cut(login, ":")
		text = text + user + "@"
		rest = after
	}
	place, query, _ := strings.Cut(rest, "?")
	text += place
	parameters, _ := url.ParseQuery(query) // the driver reports invalid ones
	separator := "?"
	for _, name := range []string{"host", "port"} {
		if value := parameters.Get(name); value != "" {
			text = text + separator + name + "=" + value
			separator = "&"
		}
	}
	_, database, _ := strings.Cut(place, "/")
	return URL{Database: database, text: text}, nil
}
