package term

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Text removes a byte order mark from the input and converts UTF-16 that has one to UTF-8. Editors
// and shells on Windows write such files. Other input is unchanged.
func Text(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}
