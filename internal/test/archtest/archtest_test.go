package archtest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestProject holds the rules against this repository.
func TestProject(t *testing.T) {
	violations, err := Check(filepath.Join("..", "..", ".."), Project())
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range violations {
		t.Error(v)
	}
}

// TestPlanted shows that each rule catches what it is for, and nothing else.
func TestPlanted(t *testing.T) {
	rules := Rules{
		Module:    "example.org/planted",
		Standard:  map[string][]string{"core": {"clean"}},
		Seams:     map[string][]string{"clean": nil, "actors": {"clean"}},
		Importers: map[string][]string{"core": {"prog"}},
		ThirdParty: []ThirdParty{
			{Path: "example.org/lib", Packages: []string{"actors"}},
			{Path: "example.org/nobody"},
		},
		NoMutex: []string{"actors"},
		Core: Core{
			Dir: "actors/sub", Files: []string{"pump", "explained", "missing"},
			Features: []string{"pumps", "counting"}, Boundaries: []string{"counting"}, MaxLines: 2,
		},
		MaxFile: 30, MaxFunc: 8, P90Func: 4,
	}
	violations, err := Check(filepath.Join("testdata", "planted"), rules)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range violations {
		got = append(got, v.String())
	}
	golden, err := os.ReadFile(filepath.Join("testdata", "planted.golden"))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(string(golden)), "\n"), got); diff != "" {
		t.Errorf("violations (-want +got):\n%s", diff)
	}
}

func TestSizes(t *testing.T) {
	sizes, err := Sizes(filepath.Join("testdata", "planted"))
	if err != nil {
		t.Fatal(err)
	}
	want := []Size{
		{Package: "core", Files: 1, Lines: 32, TestLines: 18, MaxFile: 32, FuncP50: 5, FuncP90: 9, MaxFunc: 9},
		{Package: "stray", Files: 1, Lines: 2, MaxFile: 2},
	}
	for _, w := range want {
		i := slices.IndexFunc(sizes, func(s Size) bool { return s.Package == w.Package })
		if i < 0 {
			t.Errorf("no size of %s", w.Package)
		} else if diff := cmp.Diff(w, sizes[i]); diff != "" {
			t.Errorf("size of %s (-want +got):\n%s", w.Package, diff)
		}
	}
	if last := sizes[len(sizes)-1]; last.Package != "total" || last.MaxFunc != 9 {
		t.Errorf("total: %+v", last)
	}
}

func TestPercentile(t *testing.T) {
	values := []int{10, 9, 8, 7, 6, 5, 4, 3, 2, 1}
	for p, want := range map[int]int{1: 1, 50: 5, 90: 9, 91: 10, 100: 10} {
		if got := percentile(values, p); got != want {
			t.Errorf("percentile(1..10, %d) = %d, want %d", p, got, want)
		}
	}
	if got := percentile(nil, 90); got != 0 {
		t.Errorf("percentile of nothing = %d, want 0", got)
	}
}

func TestUnreadableTree(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "x.go"), []byte("not Go"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, root := range []string{dir, filepath.Join(dir, "missing")} {
		if _, err := Check(root, Rules{}); err == nil {
			t.Errorf("Check(%s): no error", root)
		}
	}
}
