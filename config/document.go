package config

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// document parses the YAML in in and returns its root node, or nil if there is none to read.
func (r *reader) document(in io.Reader) *yaml.Node {
	text, err := io.ReadAll(io.LimitReader(in, maxRead+1))
	if err == nil && len(text) > maxRead {
		err = errors.New("larger than 1 MiB: that cannot be a configuration")
	}
	if err != nil {
		r.errs = append(r.errs, &FieldError{Source: r.file, Message: err.Error()})
		return nil
	}
	text = readable(decoded(text))
	if e := r.encodingError(text); e != nil {
		r.errs = append(r.errs, e)
		return nil
	}
	r.maxNodes = maxAliased + len(text) // without aliases, each value takes at least one byte of text
	docs, err := documents(text)
	switch {
	case err != nil:
		r.errs = append(r.errs, r.syntaxError(text, err))
	case len(docs) == 0:
		r.errs = append(r.errs, &FieldError{Source: r.file, Line: 1, Message: "empty: `magne-actors init` writes a configuration to start from"})
	case len(docs) > 1:
		r.errs = append(r.errs, &FieldError{Source: r.file, Line: docs[1].Line, Column: docs[1].Column, Message: "a second YAML document: the file must contain only one"})
	}
	if len(docs) == 0 {
		return nil
	}
	return docs[0].Content[0]
}

// without removes a key from a YAML mapping.
func without(mapping *yaml.Node, key string) {
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			mapping.Content = slices.Delete(mapping.Content, i, i+2)
			return
		}
	}
}

// readable works around two limits of the YAML parser: it accepts only the directive %YAML 1.1, and
// it rejects the \/ escape that PHP writes in JSON.
func readable(text []byte) []byte {
	if json.Valid(text) {
		return regexp.MustCompile(`\\.`).ReplaceAllFunc(text, func(escaped []byte) []byte {
			if string(escaped) == `\/` {
				return escaped[1:]
			}
			return escaped
		})
	}
	return regexp.MustCompile(`(?m)^%YAML 1\.2\b`).ReplaceAll(text, []byte("%YAML 1.1"))
}

// documents parses the first two documents of a text, as far as that is possible.
func documents(text []byte) (docs []*yaml.Node, err error) {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	for len(docs) < 2 {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return docs, err
		}
		docs = append(docs, &doc)
	}
	return docs, nil
}

// splitLines splits text after each LF, CRLF or lone CR, as editors and the parser count lines.
func splitLines(text []byte) [][]byte {
	return regexp.MustCompile(`[^\r\n]*(\r\n|\r|\n)|[^\r\n]+`).FindAll(text, -1)
}

// encodingError reports the first byte that is not UTF-8 text, or returns nil. The parser cannot
// say where that is: it reads a few bytes further, possibly into the next line, before it fails.
func (r *reader) encodingError(text []byte) *FieldError {
	if utf8.Valid(text) && !bytes.Contains(text, []byte{0}) {
		return nil
	}
	for n, line := range splitLines(text) {
		for column := 1; len(line) > 0; column++ {
			c, size := utf8.DecodeRune(line)
			if c == 0 || c == utf8.RuneError && size == 1 {
				return &FieldError{Source: r.file, Line: n + 1, Column: column, Message: "not UTF-8 text: save the file as UTF-8"}
			}
			line = line[size:]
		}
	}
	return nil
}

// syntaxError finds the line of a YAML syntax error. The parser reports only the start of the
// enclosing section, or no line, so this searches for the shortest prefix of the text that fails with
// the same error.
func (r *reader) syntaxError(text []byte, err error) *FieldError {
	lines := splitLines(text)
	n := sort.Search(len(lines)-1, func(n int) bool {
		_, first := documents(bytes.Join(lines[:n+1], nil))
		return first != nil && first.Error() == err.Error()
	})
	// The parser takes a no-break space for a letter, and may fail only many lines later.
	if i := slices.IndexFunc(lines[:n+1], regexp.MustCompile(`^ *([\w.-]+:)?\x{a0}`).Match); i >= 0 {
		return &FieldError{Source: r.file, Line: i + 1, Message: "not valid YAML: a no-break space, as copied from a web page: replace it with a normal space"}
	}
	message := regexp.MustCompile(`^yaml: (line \d+: )?`).ReplaceAllString(err.Error(), "")
	// Without a space after its colon, a key is read as text, and the parser may fail only in the next line.
	keyAsText := message == "could not find expected ':'" || message == "mapping values are not allowed in this context"
	for i := max(n-1, 0); keyAsText && i <= n; i++ {
		if key := regexp.MustCompile(`^ *(\w+:)[\w\[{"']`).FindSubmatch(lines[i]); key != nil {
			return &FieldError{Source: r.file, Line: i + 1, Message: fmt.Sprintf("not valid YAML: add a space after %q", key[1])}
		}
	}
	switch {
	case regexp.MustCompile(`^ *\t`).Match(lines[n]):
		message = "not valid YAML: a tab at the beginning of the line: indent with spaces"
	case regexp.MustCompile(`cron: *[*@]`).Match(lines[n]):
		message = `not valid YAML: a value that begins with * or @ needs quotes, as in cron: "*/5 * * * *"`
	case message == "did not find expected key":
		message = "not valid YAML: this line does not fit the structure above it: indent it like the keys around it"
	case message == "mapping values are not allowed in this context":
		message = `not valid YAML: indent this line like the keys around it, or put quotes around a value that contains ": "`
	default:
		message = fmt.Sprintf("not valid YAML: %s", message)
	}
	return &FieldError{Source: r.file, Line: n + 1, Message: message}
}
