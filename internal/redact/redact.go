package redact

import (
	"regexp"
	"strings"
)

const mask = "xxxxx"

var (
	// login matches the user and the password. They may lack percent-encoding, and a URL that was taken for a
	// path has only one slash. A password may contain spaces unless it begins like a port.
	login = regexp.MustCompile(`(\w+:/+[^\s:/\["]*:)(\S+|[^\s\d][^\n"@]*)@`)
	// shortened matches a quoted URL that ends within its password, unless that looks like a port.
	shortened = regexp.MustCompile(`(\w://[^\s:/\["@]*:)\d*[^\d\s/?"@,][^\s"@]*"`)
	parameter = regexp.MustCompile(`(?i)([?&]\w*password=)[^\s&"]+`)
	// webPort matches the start of an HTTP URL with a port and no login. A later @ belongs to its path or to other text.
	webPort = regexp.MustCompile(`^https?://[\w.-]+:\d{2,5}[/"]`)
	// example matches the logins that our own messages recommend.
	example = regexp.MustCompile(`^\w+://(user:password|USER:PASSWORD|guest:guest)@$`)
)

// Passwords replaces the passwords of the URLs in text. If possible, call it before shortening a text.
func Passwords(text string) string {
	if !strings.Contains(text, ":/") {
		return text
	}
	text = login.ReplaceAllStringFunc(text, func(match string) string {
		if example.MatchString(match) {
			return match
		}
		if start := webPort.FindString(match); start != "" {
			return start + Passwords(match[len(start):])
		}
		return login.ReplaceAllString(match, "${1}"+mask+"@")
	})
	text = shortened.ReplaceAllString(text, "${1}"+mask+`"`)
	return parameter.ReplaceAllString(text, "${1}"+mask)
}
