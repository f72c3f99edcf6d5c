package dlq

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
)

// variable matches the identifiers and numbers that differ between occurrences of the same error.
// Earlier alternatives take precedence.
var variable = regexp.MustCompile(
	`[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}` + // UUID
		`|0[xX][0-9a-fA-F]+` +
		`|[0-9A-Za-z_]*[0-9][0-9A-Za-z_]*`) // a word with a digit

// beforeStatus matches the end of a text that an HTTP status follows.
var beforeStatus = regexp.MustCompile(
	`(?i)(http(/<n>(\.<n>)?)?|http\w* ?(error|exception)|status|(status|error|response)[ _]?code|returned|answered|responded( with)?)["']?[ :=(]{1,3}["']?$`)

// Normalize replaces the variable parts of an error message with placeholders: <id> for UUIDs and
// long words with digits, <hex> for hexadecimal numbers, and <n> for other digits. It also collapses
// white space. It keeps an HTTP status, because one may be permanent and another not. Normalize is idempotent.
func Normalize(message string) string {
	const longestIntroduction = 32
	s := strings.Join(strings.Fields(strings.ToValidUTF8(message, "")), " ")
	var out []byte
	end := 0
	for _, at := range variable.FindAllStringIndex(s, -1) {
		out = append(out, s[end:at[0]]...)
		end = at[1]
		word := s[at[0]:end]
		if !mayBeStatus(word) || !beforeStatus.Match(out[max(0, len(out)-longestIntroduction):]) {
			word = placeholder(word)
		}
		out = append(out, word...)
	}
	return string(out) + s[end:]
}

// mayBeStatus reports whether word is a number in the range of the HTTP statuses that are no success.
func mayBeStatus(word string) bool {
	n, _ := strconv.Atoi(word)
	return len(word) == 3 && n >= 300 && n < 600
}

const (
	longHex  = 8  // minimum length of a hexadecimal word, such as a commit, checksum or address
	longWord = 16 // minimum length of an opaque id, such as a ULID or an access key
)

var digits = regexp.MustCompile(`[0-9]+`)

func placeholder(word string) string {
	switch {
	case strings.Contains(word, "-"):
		return "<id>"
	case len(word) > 2 && (word[:2] == "0x" || word[:2] == "0X"):
		return "<hex>"
	case strings.Trim(word, "0123456789") == "":
		return "<n>"
	case len(word) >= longHex && strings.Trim(word, "0123456789abcdefABCDEF") == "":
		return "<hex>"
	case len(word) >= longWord && len(strings.Join(digits.FindAllString(word, -1), "")) >= 3:
		return "<id>"
	}
	return digits.ReplaceAllString(word, "<n>") // words such as utf8 or item42
}

// fingerprint returns the group id of a dead letter: eight hexadecimal digits of a hash of its
// reason, task and normalised error.
func fingerprint(l *Letter) string {
	h := sha256.New()
	for _, part := range []string{l.Reason, l.Task, Normalize(l.Error)} {
		_, _ = h.Write(append([]byte(part), 0)) // writing to a hash cannot fail
	}
	return hex.EncodeToString(h.Sum(nil)[:4])
}
