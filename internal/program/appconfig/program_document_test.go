package appconfig

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/workerprogram"
)

func TestFurtherQueuesAreAutoscaledUnlessAVariableSetsTheirWorkers(t *testing.T) {
	few := []string{"", "e-mail", "pdf"}
	many := []string{"", "e-mail", "pdf", "video"}
	for _, c := range []struct {
		queues   []string
		workers  int
		variable string
		want     string
	}{
		{few, 4, "", "e-mail 4-4, pdf 4-4, work 4-4"},
		{many, 4, "", "e-mail 1-4, pdf 1-4, video 1-4, work 4-4"},
		{many, 1, "", "e-mail 1-1, pdf 1-1, video 1-1, work 1-1"},
		{many, 4, "MAGNE_POOLS_E_MAIL_WORKERS=6", "e-mail 6-6, pdf 1-4, video 1-4, work 4-4"},
		{many, 4, "MAGNE_POOLS_E_MAIL_WORKERS=", "e-mail 1-4, pdf 1-4, video 1-4, work 4-4"},
		{many, 4, "MAGNE_POOLS_PDF_SHARED=false", "e-mail 1-4, pdf 4-4, video 1-4, work 4-4"},
		{many, 4, "MAGNE_POOLS_PDF_SHARED=true", "e-mail 1-4, pdf 2-4, video 1-4, work 4-4"},
		{many, 4, "MAGNE_POOLS_PDF_SIZE_MAX=9", "e-mail 1-4, pdf 1-9, video 1-4, work 4-4"},
	} {
		p := Program{Command: []string{"worker"}, Queues: c.queues}
		environ := strings.Fields(c.variable)
		text, err := p.Document(&Layout{Web: "127.0.0.1:9671", Workers: c.workers, Environ: environ})
		if err != nil {
			t.Fatal(err)
		}
		f, err := config.Parse(bytes.NewReader(text), "magne.yaml", environ)
		if err != nil {
			t.Fatalf("%s: %v", c.variable, err)
		}
		var sizes []string
		for _, pool := range f.Pools {
			sizes = append(sizes, fmt.Sprintf("%s %d-%d", pool.Name, pool.MinWorkers(), pool.MaxWorkers()))
		}
		if got := strings.Join(sizes, ", "); got != c.want {
			t.Errorf("%s: got %s, want %s", c.variable, got, c.want)
		}
	}
}

func TestAPrintedPoolEqualsOneWithTheKeyProgram(t *testing.T) {
	command, err := workerprogram.Program{Name: "tasks:worker"}.Command(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	p := Program{Command: command, Queues: []string{""}, MaxBody: 1 << 20}
	printed, err := p.Document(&Layout{Web: "127.0.0.1:9671", Workers: 3})
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(printed), "pools:")
	old, errOld := config.Parse(bytes.NewReader(printed), "magne.yaml", nil)
	short, errShort := config.Parse(strings.NewReader(head+`pools: {work: {program: "tasks:worker", workers: 3}}`), "magne.yaml", nil)
	if err := errors.Join(errOld, errShort); err != nil {
		t.Fatal(err)
	}
	if got := config.Diff(old, short); len(got) != 1 || got[0].Action != config.ActionKeep {
		t.Errorf("got %+v, want no change", got)
	}
}
