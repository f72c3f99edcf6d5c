package mwp_test

import (
	"bytes"
	"io"
	"testing"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// again is an io.Reader that repeats a text forever.
type again struct {
	text []byte
	rest []byte
}

func (a *again) Read(p []byte) (int, error) {
	if len(a.rest) == 0 {
		a.rest = a.text
	}
	n := copy(p, a.rest)
	a.rest = a.rest[n:]
	return n, nil
}

func BenchmarkRead(b *testing.B) {
	for name, f := range map[string]mwp.Frame{
		"ok":       {Type: mwp.OK, ID: 123456},
		"ok64KiB":  {Type: mwp.OK, ID: 123456, Body: make([]byte, 64<<10)},
		"progress": {Type: mwp.Progress, ID: 123456, Percent: 40, Message: "page 4/10"},
		"task":     taskFrame(),
	} {
		b.Run(name, func(b *testing.B) {
			var text bytes.Buffer
			if err := mwp.NewWriter(&text, mwp.Limits{}).Write(&f); err != nil {
				b.Fatal(err)
			}
			r := mwp.NewReader(&again{text: text.Bytes()}, mwp.Limits{})
			b.SetBytes(int64(text.Len()))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := r.Next(); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func BenchmarkWrite(b *testing.B) {
	w := mwp.NewWriter(io.Discard, mwp.Limits{})
	f := taskFrame()
	b.ReportAllocs()
	for b.Loop() {
		if err := w.Write(&f); err != nil {
			b.Fatal(err)
		}
	}
}

func taskFrame() mwp.Frame {
	return mwp.Frame{
		Type: mwp.Task, ID: 123456, Name: "resize", Attempt: 1, Deadline: 29950e6, ContentType: "application/json",
		Header: map[string]string{"trace": "4bf92f3577b34da6"}, Body: []byte(`{"args":["a.png",640]}`),
	}
}
