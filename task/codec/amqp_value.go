package codec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/task"
)

// readExtended reads a body that readStandard cannot, by the conventions of other libraries:
//
//   - RabbitMQ gives the type amqp-1.0 to a body that it has left in the encoding of AMQP 1.0.
//   - kombu names the compression in a header, and the charset in the content encoding.
//   - Spring AMQP lists both in the content encoding, as in "gzip, UTF-8", or "gzip:UTF-8" before its
//     release 2.3. The compression that was applied last comes first.
func readExtended(r *task.Raw) (body []byte, err error) {
	body = r.Body
	if r.Type == "amqp-1.0" {
		if body, err = amqpValue(body); err != nil {
			return nil, err
		}
	}
	names := strings.FieldsFunc(strings.ToLower(r.ContentEncoding), func(c rune) bool { return c == ',' || c == ':' || c == ' ' })
	if packed, _ := r.Headers["compression"].(string); packed == kombuGzip {
		names = append([]string{"deflate"}, names...)
	} else if strings.HasPrefix(packed, "application/") { // kombu writes a media type; other values are the publisher's own
		return nil, unknownCompression(packed)
	}
	charset := ""
	for _, name := range names {
		if !isCompression(name) {
			charset = name
		} else if body, err = decompress(body, name, r.MaxBody); err != nil {
			return nil, err
		}
	}
	text, err := recode(body, r.ContentType)
	if err != nil || !bytes.Equal(text, body) || isJSON(text) {
		return text, err
	}
	return fromCharset(body, charset)
}

// kombuGzip is the value of kombu's header for both gzip and zlib. The format is always zlib.
const kombuGzip = "application/x-gzip"

func unknownCompression(header string) error {
	return fmt.Errorf("compression %s: want %s or none", quote(header), kombuGzip)
}

// fromCharset converts body to UTF-8. The name is in lower case, and may be spelled as in Java or Python. An
// unknown name is ignored, because a content encoding can also be a word such as "binary".
func fromCharset(body []byte, name string) ([]byte, error) {
	switch strings.NewReplacer("-", "", "_", "").Replace(name) {
	case "utf16":
		return fromUTF16(body)
	case "utf16le":
		return fromUTF16(append([]byte("\xff\xfe"), body...))
	case "utf16be":
		return fromUTF16(append([]byte("\xfe\xff"), body...))
	case "iso88591", "latin1", "windows1252", "cp1252":
		if !utf8.Valid(body) {
			return fromLatin(body), nil
		}
	}
	return body, nil
}

// amqpValue returns the string or binary value in an amqp-value section; see sections 1.6 and 3.2.8 of AMQP 1.0.
func amqpValue(section []byte) ([]byte, error) {
	const valueDescriptor, footerDescriptor = "\x00\x53\x77", "\x00\x53\x78"
	errValue := errors.New("type amqp-1.0: want one string or binary value")
	b, isValue := bytes.CutPrefix(section, []byte(valueDescriptor))
	var size uint64
	switch {
	case isValue && len(b) >= 2 && (b[0] == 0xa0 || b[0] == 0xa1): // vbin8, str8
		size = uint64(b[1])
		b = b[2:]
	case isValue && len(b) >= 5 && (b[0] == 0xb0 || b[0] == 0xb1): // vbin32, str32
		size = uint64(binary.BigEndian.Uint32(b[1:]))
		b = b[5:]
	default:
		return nil, errValue
	}
	if size > uint64(len(b)) {
		return nil, errValue
	}
	if rest := b[size:]; len(rest) > 0 && !bytes.HasPrefix(rest, []byte(footerDescriptor)) {
		return nil, errValue
	}
	return b[:size], nil
}
