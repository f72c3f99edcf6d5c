package dlq

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"strings"
)

// variable matches the identifiers and numbers that differ between occurrences of the same error.
// Earlier alternatives take precedence.
var variable = regexp.MustCompile(
	`[0-9a-fA-F]{8}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{4}-[0-9a-fA-F]{12}` + // UUID
		`|0[xX][0-9a-fA-F]+` +
		`|[0-9A-Za-z_]*[0-9][0-9A-Za-z_]*`) // a word with a digit

// Normalize replaces the variable parts of an error message with placeholders: <id> for UUIDs and
// long words with digits, <hex> for hexadecimal numbers, and <n> for other digits. It also collapses
// white space. Normalize is idempotent.
func Normalize(message string) string {
	s := strings.Join(strings.Fields(strings.ToValidUTF8(message, "")), " ")
	return variable.ReplaceAllStringFunc(s, placeholder)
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
