package report_test

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/magne-actors/magne-actors/bench/internal/report"
)

const document = "before\n<!-- made by go run ./bench report -->\nstale\n<!-- end of the report -->\nafter\n"

// documents makes a repository, and a function that reads its files.
func documents(t *testing.T, readme string) (root string, read func(string) string) {
	t.Helper()
	root = t.TempDir()
	if err := os.CopyFS(root, fstest.MapFS{"README.md": {Data: []byte(readme)}, "docs/benchmarks.md": {Data: []byte(document)}}); err != nil {
		t.Fatal(err)
	}
	return root, func(name string) string {
		text, _ := os.ReadFile(filepath.Join(root, name))
		return string(text)
	}
}

func TestPublish(t *testing.T) {
	root, read := documents(t, document)
	for range 2 {
		if err := invented().Publish(root); err != nil {
			t.Fatal(err)
		}
	}
	for name, plot := range map[string]string{"README.md": "docs/benchmarks/headline.svg", "docs/benchmarks.md": "benchmarks/empty.svg"} {
		got := read(name)
		if !strings.HasPrefix(got, "before\n") || !strings.HasSuffix(got, "after\n") || strings.Contains(got, "stale") || strings.Count(got, plot) != 1 {
			t.Errorf("%s: want %s once, in place of the old report:\n%s", name, plot, got)
		}
		var svg struct {
			Rects []struct {
				Width string `xml:"width,attr"`
			} `xml:"rect"`
		}
		if err := xml.Unmarshal([]byte(read(filepath.Join(filepath.Dir(name), plot))), &svg); err != nil {
			t.Fatalf("%s: %v", plot, err)
		}
		if r := svg.Rects; len(r) < 3 || len(r[1].Width) != 3 || len(r[2].Width) != 1 {
			t.Errorf("%s: got %v, want the page, a long bar and a hundredth of it", plot, r)
		}
	}
}

func TestPublishWritesAllOrNothing(t *testing.T) {
	root, read := documents(t, "no marks\n")
	if err := invented().Publish(root); err == nil || !strings.Contains(err.Error(), "README.md has no place") {
		t.Errorf("got %v, want that README.md has no place", err)
	}
	if read("docs/benchmarks.md") != document || read("docs/benchmarks/empty.svg") != "" {
		t.Error("something was written")
	}
}

func TestReadNamesATornLine(t *testing.T) {
	file := filepath.Join(t.TempDir(), "runs.jsonl")
	if err := os.WriteFile(file, []byte(`{"processes":1}`+"\n"+`{"proc`), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := report.Read(file); err == nil || !strings.Contains(err.Error(), "runs.jsonl:2") {
		t.Errorf("got %v, want line 2", err)
	}
}
