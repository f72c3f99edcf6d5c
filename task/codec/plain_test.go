package codec_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

func packWith[W io.WriteCloser](newWriter func(io.Writer) W, text string) string {
	var b bytes.Buffer
	w := newWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func zipArchive(files ...string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, text := range files {
		f, _ := w.Create("amqp")
		f.Write([]byte(text))
	}
	w.Close()
	return b.String()
}

// widened returns Latin-1 as UTF-16LE.
func widened(latin string) string {
	var b []byte
	for _, c := range []byte(latin) {
		b = append(b, c, 0)
	}
	return string(b)
}

// encoded is a body with the properties that describe its encoding.
type encoded struct{ encoding, compression, kind, contentType, body string }

const kombuGzip = "application/x-gzip"

// decode decodes e as an event with a format, or as a job if the format is empty.
func (e encoded) decode(format string) (string, error) {
	headers := map[string]any{"compression": e.compression}
	if format != "" {
		headers[eventmark.Header] = map[string]any{eventmark.Task: "a", eventmark.Body: format}
	}
	m, err := codec.JSON{}.Decode(&task.Raw{
		ContentEncoding: e.encoding, Type: e.kind, ContentType: e.contentType, Headers: headers, Body: []byte(e.body), MaxBody: 200,
	})
	if err != nil {
		return "", err
	}
	return string(m.Args), nil
}

func TestEncodingsOfOtherLibraries(t *testing.T) {
	const text = `{"task":"a","args":["ë"]}`
	latin := strings.ReplaceAll(text, "ë", "\xeb")
	for _, e := range []encoded{
		{encoding: "gzip, UTF-8", body: packWith(gzip.NewWriter, text)},
		{encoding: "gzip:UTF-8", body: packWith(gzip.NewWriter, text)},
		{encoding: "gzip, ISO-8859-1", body: packWith(gzip.NewWriter, latin)},
		{encoding: "gzip, UTF-16LE", body: packWith(gzip.NewWriter, text)}, // the wrong charset
		{encoding: "gzip, UTF-16", body: packWith(gzip.NewWriter, "\xff\xfe"+widened(latin))},
		{encoding: "deflate, UTF-8", body: packWith(zlib.NewWriter, text)},
		{encoding: "zip", body: zipArchive(text)},
		{encoding: "zip, gzip, UTF-8", body: zipArchive(packWith(gzip.NewWriter, text))},
		{encoding: "utf-8", compression: kombuGzip, body: packWith(zlib.NewWriter, text)},
		{encoding: "latin_1", compression: kombuGzip, body: packWith(zlib.NewWriter, latin)},
		{encoding: "ISO-8859-1", compression: "none", body: latin},
		{encoding: "UTF-16LE", body: widened(latin)},
		{encoding: "utf-16-be", body: "\x00" + strings.TrimSuffix(widened(latin), "\x00")},
		{kind: "amqp-1.0", body: "\x00\x53\x77\xa1\x1a" + text},
		{kind: "amqp-1.0", body: "\x00\x53\x77\xb0\x00\x00\x00\x1a" + text + "\x00\x53\x78\xc1\x01\x00"},
	} {
		for format, want := range map[string]string{
			"":       `["ë"]`,
			"json":   "[" + text + "]",
			"text":   `["` + strings.ReplaceAll(text, `"`, `\"`) + `"]`,
			"base64": `["` + base64.StdEncoding.EncodeToString([]byte(e.body)) + `"]`,
		} {
			if got, err := e.decode(format); err != nil || got != want {
				t.Errorf("%q as %q: got %s, %v, want %s", e, format, got, err, want)
			}
		}
	}
}

func TestOnlyJSONProvesALabelWrong(t *testing.T) {
	const russian = "\x1f\x04\x40\x04\x38\x04\x32\x04\x35\x04\x42\x04" // valid UTF-8 too
	for _, c := range []struct {
		encoded
		format, want string
	}{
		{encoded{encoding: "utf-16le", body: widened("paid")}, "text", `["paid"]`},
		{encoded{encoding: "utf-16le", body: russian}, "text", `["Привет"]`},
		{encoded{contentType: "text/plain; charset=utf-16le", body: russian}, "text", `["Привет"]`},
		{encoded{encoding: "utf-16le", contentType: "text/plain; charset=utf-8", body: russian}, "text", `["Привет"]`},
		{encoded{encoding: "UTF-8", contentType: "text/plain; charset=utf-16", body: russian}, "text", `["Привет"]`},
		{encoded{encoding: "utf-16le", body: "\xfd\xff"}, "text", "[\"\ufffd\"]"},
		{encoded{encoding: "UTF-16LE", contentType: "text/plain; charset=latin1", body: "\xeb\x00"}, "text", `["ë\u0000"]`},
		{encoded{encoding: "ISO-8859-1", body: "\xc3\xab\x80"}, "text", `["Ã«€"]`},
		{encoded{encoding: "ISO-8859-1", body: "\xc3\xab"}, "text", `["Ã«"]`},
		{encoded{encoding: "binary", body: "ë\x00"}, "text", `["ë\u0000"]`},
		{encoded{contentType: "text/plain; charset=koi8-r", body: "paid"}, "text", `["paid"]`},
		{encoded{encoding: "ISO-8859-1", body: `"ë"`}, "json", `["ë"]`},
		{encoded{encoding: "ISO-8859-1", body: `["ë"]`}, "text", `["[\"ë\"]"]`},
		{encoded{encoding: "gzip, UTF-8", body: `"ë"`}, "json", `["ë"]`},
		{encoded{contentType: "text/plain; charset=koi8-r", body: `"ë"`}, "json", `["ë"]`},
		{encoded{compression: kombuGzip, body: "1"}, "json", `[1]`},
		{encoded{compression: "application/x-lzma", body: "1"}, "json", `[1]`},
		{encoded{kind: "amqp-1.0", body: "1"}, "json", `[1]`},
	} {
		if got, err := c.decode(c.format); err != nil || got != c.want {
			t.Errorf("%q: got %s, %v", c, got, err)
		}
	}
}

func TestTextThatDoesNotFitItsLabelIsRefused(t *testing.T) {
	for _, e := range []encoded{
		{encoding: "utf-16le", body: "odd"},
		{encoding: "utf-16le", body: "\x00\xd8a\x00"},
		{encoding: "utf-32le", body: "a\x00\x00\x00"},
		{encoding: "windows-1252", body: "\x81"},
		{encoding: "gzip, UTF-8", body: "text"},
		{contentType: "text/plain; charset=koi8-r", body: "\xd0\xb0"},
		{contentType: "text/plain; charset=iso-2022-jp", body: "\x1b$B$\"\x1b(B"},
	} {
		if got, err := e.decode("text"); err == nil {
			t.Errorf("%q: got %s, want an error", e, got)
		}
	}
}

func TestTheNamedByteOrderCounts(t *testing.T) {
	if got, err := (encoded{encoding: "UTF-16BE", body: "\x8b\x9d"}).decode("text"); err != nil || got != `["讝"]` {
		t.Errorf(`got %s, %v, want ["讝"]`, got, err)
	}
}

func TestUnreadableEncodings(t *testing.T) {
	for e, want := range map[encoded]string{
		{encoding: "gzip, UTF-8", body: "\x1f\x8b"}:          "content encoding gzip",
		{encoding: "zstd, UTF-8", body: "\x80"}:              `"zstd": want gzip`,
		{encoding: "zip", body: zipArchive("1", "2")}:        "want one file, got 2",
		{encoding: "zip", body: zipArchive()}:                "want one file, got 0",
		{encoding: "Shift_JIS", body: "\x80"}:                "not UTF-8",
		{encoding: "UTF-16LE", body: "\x80"}:                 "not valid text",
		{compression: "application/x-lzma", body: "\x80"}:    "want application/x-gzip",
		{kind: "amqp-1.0", body: "\x00\x53\x77\xc1\x01\x00"}: "want one string",
		{kind: "amqp-1.0", body: "\x00\x53\x77\xa1"}:         "want one string",
		{kind: "amqp-1.0", body: "\x00\x53\x77\xa1\x021"}:    "want one string",
		{kind: "amqp-1.0", body: "\x00\x53\x77\xa1\x0112"}:   "want one string",
		{kind: "other", body: "\x00\x53\x77\xa1\x011"}:       "not UTF-8",
	} {
		if got, err := e.decode("json"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %s, %v, want %q", e, got, err, want)
		}
	}
}

func TestMaxBodyLimitsEveryCompression(t *testing.T) {
	large := strings.Repeat("1", 201)
	for _, e := range []encoded{
		{encoding: "gzip, UTF-8", body: packWith(gzip.NewWriter, large)},
		{encoding: "zip", body: zipArchive(large)},
		{compression: kombuGzip, body: packWith(zlib.NewWriter, large)},
	} {
		for _, format := range []string{"", "json", "text"} {
			if _, err := e.decode(format); !errors.Is(err, task.ErrOversize) {
				t.Errorf("%q as %q: got %v, want ErrOversize", e, format, err)
			}
		}
		if _, err := e.decode("base64"); err != nil {
			t.Errorf("%q as base64: got %v, want the compressed bytes", e, err)
		}
	}
}
