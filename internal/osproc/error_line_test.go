package osproc

import (
	"strings"
	"testing"
)

func TestErrorLine(t *testing.T) {
	for output, want := range map[string]string{
		"":                                 "",
		"Error: an old one\nout of disk\n": "out of disk",
		"  indented\n":                     "  indented",
		"Traceback (most recent call last):\n  File \"w.py\"\nKeyError: 'x'": "KeyError: 'x'",
		"  throw new ERR_MODULE_NOT_FOUND(name);\n\nError [ERR_MODULE_NOT_FOUND]: Cannot find package 'pg'\n    at resolve (node:internal) {\n" +
			"  code: 'ERR_MODULE_NOT_FOUND'\n}\n\nNode.js v20.20.2": "Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'pg'",
		"panic: no database\n\ngoroutine 1 [running]:\nmain.main()\n\t/app/main.go:5 +0x25":                      "panic: no database",
		"Exception in thread \"main\" a.B: x\n\tat a.C\nCaused by: java.net.ConnectException: refused\n\tat a.D": "Caused by: java.net.ConnectException: refused",
	} {
		var tail []Line
		for text := range strings.SplitSeq(output, "\n") {
			tail = append(tail, Line{Stream: Stderr, Text: text})
		}
		if got := ErrorLine(tail); got != want {
			t.Errorf("%q: got %q, want %q", output, got, want)
		}
	}
}

func TestErrorLineOfPHPAndRuby(t *testing.T) {
	const trace = "\nStack trace:\n#0 a.php(1): f()\n#1 {main}\n"
	const thrown = trace + "  thrown in a.php on line 1"
	for _, c := range []struct{ before, want, after string }{
		{"", "PHP Fatal error:  Uncaught LogicException: no stock in a.php:1", thrown},
		{"", "[01-Jan-2027 05:00:00 UTC] PHP Fatal error:  Uncaught Error: x in a.php:1", thrown},
		{"Fatal error: Uncaught LogicException: inner in a.php:1" + trace, `Next App\Bad: no stock in a.php:1`, thrown},
		{"", `App\StockException: no stock in a.php:1`, trace},
		{"", "o.rb:1:in `f': no stock (IOError)", "\nsecond line\n\tfrom o.rb:1:in `<main>'"},
		{"", "o.rb:1:in 'Object#f': no stock (Shop::Empty)", "\n\tfrom o.rb:1:in '<main>'"},
		{"", "o.rb:1:in `<main>': undefined method `siz' for []:Array (NoMethodError)", "\n\n[].siz\n  ^^^^\nDid you mean?  size"},
		{"", "o.rb:1: syntax error, unexpected end-of-input", "\ndef (\n     ^"},
	} {
		var tail []Line
		for text := range strings.SplitSeq(c.before+c.want+c.after, "\n") {
			tail = append(tail, Line{Text: text})
		}
		if got := ErrorLine(tail); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
