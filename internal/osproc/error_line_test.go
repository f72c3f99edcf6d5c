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
