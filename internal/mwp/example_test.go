package mwp_test

import (
	"fmt"
	"os"
	"strings"

	"github.com/magne-actors/magne-actors/internal/mwp"
)

// A supervisor reads all the frames of a worker.
func Example() {
	worker := strings.NewReader(`{"t":"hello","proto":1,"tasks":["resize"],"pid":4242}
{"t":"ok","id":1,"len":7}
640x480{"t":"ok","id":1}
`)
	r := mwp.NewReader(worker, mwp.Limits{})
	var s mwp.Session
	s.Issue()
	for {
		f, err := r.Next()
		if err != nil {
			fmt.Println(err)
			return
		}
		m, err := s.Receive(&f)
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Printf("%s: %v %q\n", f.Type, m, f.Body)
	}
	// Output:
	// hello: ready ""
	// ok: settled "640x480"
	// worker protocol violation: ok is a second reply to task 1
}

func ExampleWriter() {
	w := mwp.NewWriter(os.Stdout, mwp.Limits{})
	if err := w.Write(&mwp.Frame{
		Type: mwp.Task, ID: 1, Name: "resize", Attempt: 1, ContentType: "application/json",
		Body: mwp.AppendArgs(nil, []byte(`["a.png",640]`), nil),
	}); err != nil {
		fmt.Println(err)
	}
	// Output:
	// {"t":"task","id":1,"name":"resize","attempt":1,"ct":"application/json","len":22}
	// {"args":["a.png",640]}
}
