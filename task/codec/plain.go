package codec

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/task"
)

// maxUnpacked is the size limit of a decompressed body if Raw.MaxBody is not set.
const maxUnpacked = 1 << 20

// Plain returns the body as Decode reads it: decompressed, in UTF-8 and without a byte order mark. A
// body that is already readable is returned unchanged, whatever the properties say, because many
// publishers declare the wrong encoding.
func Plain(r *task.Raw) ([]byte, error) {
	body, err := readStandard(r)
	isText := utf8.Valid(r.Body) && bytes.IndexByte(r.Body, 0) < 0
	if isText || err == nil && isJSON(body) {
		return body, err
	}
	return readExtended(r)
}

func isJSON(body []byte) bool { return utf8.Valid(body) && json.Valid(bytes.TrimSpace(body)) }

// readStandard understands one compression in the content encoding, and a charset in the content type.
// Tasks rely on its results, so add any new encoding to readExtended.
func readStandard(r *task.Raw) ([]byte, error) {
	body, err := unpack(r)
	if err != nil {
		return nil, err
	}
	return recode(body, r.ContentType)
}

// unpack decompresses the body if the whole content encoding is gzip or deflate. It ignores unknown
// encodings, because Python's kombu puts a character set in that property.
func unpack(r *task.Raw) ([]byte, error) {
	encoding := strings.ToLower(r.ContentEncoding)
	if !isCompression(encoding) || encoding == "zip" {
		return r.Body, nil
	}
	return decompress(r.Body, encoding, r.MaxBody)
}

// isCompression also knows some compressions that decompress refuses.
func isCompression(name string) bool {
	switch name {
	case "gzip", "x-gzip", "deflate", "zip", "br", "zstd", "compress", "x-compress", "lz4", "snappy", "bzip2", "xz":
		return true
	}
	return false
}

// decompress returns a body that is JSON unchanged. limit is Raw.MaxBody.
func decompress(packed []byte, encoding string, limit int) ([]byte, error) {
	if json.Valid(packed) {
		return packed, nil
	}
	var in io.Reader
	var err error
	switch encoding {
	case "gzip", "x-gzip":
		in, err = gzip.NewReader(bytes.NewReader(packed))
	case "deflate":
		if in, err = zlib.NewReader(bytes.NewReader(packed)); errors.Is(err, zlib.ErrHeader) {
			in = flate.NewReader(bytes.NewReader(packed))
			err = nil // some publishers omit the zlib header
		}
	case "zip":
		in, err = openOnlyFile(packed)
	default:
		return nil, fmt.Errorf("content encoding %s: want gzip, deflate, zip or none", quote(encoding))
	}
	if limit <= 0 {
		limit = maxUnpacked
	}
	var body []byte
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(in, int64(limit)+1))
	}
	switch {
	case len(body) > limit:
		return nil, fmt.Errorf("%w: unpacked it has more than %d bytes (max_body)", task.ErrOversize, limit)
	case err != nil:
		return nil, fmt.Errorf("content encoding %s: %w", encoding, err)
	}
	return body, nil
}

// openOnlyFile opens the file in a zip archive, as Spring AMQP's ZipPostProcessor writes it.
func openOnlyFile(packed []byte) (io.Reader, error) {
	archive, err := zip.NewReader(bytes.NewReader(packed), int64(len(packed)))
	if err != nil {
		return nil, err
	}
	if len(archive.File) != 1 {
		return nil, fmt.Errorf("want one file, got %d", len(archive.File))
	}
	return archive.File[0].Open()
}

// recode converts body to UTF-8, according to its byte order mark or declared charset.
func recode(body []byte, contentType string) ([]byte, error) {
	switch {
	case bytes.HasPrefix(body, []byte("\xef\xbb\xbf")):
		return body[3:], nil
	case bytes.HasPrefix(body, []byte("\xff\xfe")), bytes.HasPrefix(body, []byte("\xfe\xff")):
		return fromUTF16(body)
	case !strings.Contains(contentType, ";"), utf8.Valid(body) && bytes.IndexByte(body, 0) < 0:
		return body, nil
	}
	_, parameters, _ := mime.ParseMediaType(contentType) // only the charset matters here, so other errors are ignored
	switch charset := strings.ToLower(parameters["charset"]); charset {
	case "", "utf-8", "utf8", "us-ascii":
		return body, nil
	case "utf-16", "utf-16le", "utf-16be":
		return fromUTF16(body)
	case "iso-8859-1", "latin1", "latin-1", "windows-1252", "cp1252":
		return fromLatin(body), nil
	default:
		return nil, fmt.Errorf("charset %s: want utf-8, utf-16, iso-8859-1 or windows-1252", quote(charset))
	}
}

// fromUTF16 converts UTF-16 to UTF-8. It infers the byte order from the first character, which is a
// byte order mark or ASCII.
func fromUTF16(b []byte) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, errors.New("UTF-16 with half a character at its end")
	}
	high := 1
	low := 0
	if len(b) > 0 && (b[0] == 0 || b[0] == 0xfe) {
		high = 0
		low = 1
	}
	units := make([]uint16, 0, len(b)/2)
	for ; len(b) > 0; b = b[2:] {
		units = append(units, uint16(b[high])<<8|uint16(b[low]))
	}
	runes := utf16.Decode(units)
	if !slices.Equal(utf16.Encode(runes), units) {
		return nil, errors.New("invalid UTF-16") // utf16.Decode has replaced an unpaired surrogate
	}
	return []byte(strings.TrimPrefix(string(runes), "\ufeff")), nil
}

// latinExtra holds the windows-1252 characters for the bytes 0x80 to 0x9f. ISO 8859-1 has only unused
// control characters there, and publishers often declare it when they send windows-1252.
const latinExtra = "€\u0081‚ƒ„…†‡ˆ‰Š‹Œ\u008dŽ\u008f\u0090‘’“”•–—˜™š›œ\u009džŸ"

func fromLatin(b []byte) []byte {
	extra := []rune(latinExtra)
	text := make([]byte, 0, len(b)+len(b)/8)
	for _, c := range b {
		r := rune(c)
		if 0x80 <= c && c < 0xa0 {
			r = extra[c-0x80]
		}
		text = utf8.AppendRune(text, r)
	}
	return text
}
