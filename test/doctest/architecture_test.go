package doctest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// place is `path/file.go:name` in a document; the name is that of a function, a
// method as (T).m or (*T).m, a type, a constant or a variable.
var place = regexp.MustCompile("`([\\w./-]+\\.go)(?::([^`]+))?`")

func TestGoFilesAndNamesInDocumentsExist(t *testing.T) {
	declared := map[string]map[string]bool{}
	for _, doc := range documents(t) {
		text := read(t, doc)
		for _, m := range place.FindAllStringSubmatch(text, -1) {
			file, name := m[1], m[2]
			if !strings.Contains(file, "/") {
				continue // a name without a directory is relative to another file
			}
			if declared[file] == nil {
				declared[file] = declarations(t, doc, file)
			}
			if name != "" && !declared[file][name] {
				t.Errorf("%s: %s does not declare %s", doc, file, name)
			}
		}
	}
	if n := len(declared["actors/router.go"]); n == 0 {
		t.Error("docs/internals/architecture.md names nothing in actors/router.go: is the pattern right?")
	}
}

func declarations(t *testing.T, doc, file string) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	src, err := os.ReadFile(file)
	if err != nil {
		t.Errorf("%s: %v", doc, err)
		return names
	}
	f, err := parser.ParseFile(token.NewFileSet(), file, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			names[receiver(d)+d.Name.Name] = true
		case *ast.GenDecl:
			for _, s := range d.Specs {
				switch s := s.(type) {
				case *ast.TypeSpec:
					names[s.Name.Name] = true
				case *ast.ValueSpec:
					for _, n := range s.Names {
						names[n.Name] = true
					}
				}
			}
		}
	}
	return names
}

// receiver is "(*T)." for a method of *T, "(T)." for one of T, and "" otherwise.
func receiver(d *ast.FuncDecl) string {
	if d.Recv == nil {
		return ""
	}
	star, of := "", d.Recv.List[0].Type
	if x, ok := of.(*ast.StarExpr); ok {
		star, of = "*", x.X
	}
	switch x := of.(type) { // of type parameters
	case *ast.IndexExpr:
		of = x.X
	case *ast.IndexListExpr:
		of = x.X
	}
	if id, ok := of.(*ast.Ident); ok {
		return "(" + star + id.Name + ")."
	}
	return ""
}

func TestLifeOfADeliveryHasAtMost12StepsWithOneFileEach(t *testing.T) {
	_, way, _ := strings.Cut(read(t, "docs/internals/architecture.md"), "\n## The life of a delivery\n")
	steps := regexp.MustCompile(`(?m)^\d+\. .*$`).FindAllString(way, -1)
	if len(steps) < 5 || len(steps) > 12 {
		t.Errorf("%d steps, want at most 12", len(steps))
	}
	opened := map[string]string{}
	for _, step := range steps {
		files := map[string]bool{}
		for _, m := range place.FindAllStringSubmatch(step, -1) {
			if strings.Contains(m[1], "/") {
				files[m[1]] = true
			}
		}
		for file := range files {
			if opened[file] != "" || len(files) != 1 {
				t.Errorf("%s is not the one file that this step opens, and opens first: %s", file, step)
			}
			opened[file] = step
		}
	}
}

// namedTest is `TestName` or `path/to/package:TestName` in a document. Many packages have tests of the same name.
var namedTest = regexp.MustCompile("`((?:[\\w./-]+:)?[Tt]est[A-Z]\\w+)`")

func TestTestsNamedInDocumentsExist(t *testing.T) {
	exists := testFunctions(t)
	checked := 0
	for _, doc := range documents(t) {
		if strings.HasPrefix(doc, "docs/reference/") {
			continue // these name other projects' classes, such as Django's TestCase
		}
		for _, m := range namedTest.FindAllStringSubmatch(read(t, doc), -1) {
			checked++
			if !exists[m[1]] {
				t.Errorf("%s: there is no %s", doc, m[1])
			}
		}
	}
	if checked < 20 {
		t.Errorf("the documents name %d tests: is the pattern right?", checked)
	}
}

// testFunctions returns the names in all test files, each with and without the directory of its package.
func testFunctions(t *testing.T) map[string]bool {
	t.Helper()
	names := map[string]bool{}
	for depth := range 6 {
		files, err := fs.Glob(os.DirFS("."), strings.Repeat("[^.]*/", depth)+"*_test.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for name := range declarations(t, file, file) {
				names[name] = true
				names[filepath.Dir(file)+":"+name] = true
			}
		}
	}
	return names
}

// The tables of headers and reasons in docs/reference/dead-letters.md, together with the
// table of internal headers, are the constants in the code.
func TestTablesOfHeadersAndReasons(t *testing.T) {
	doc := read(t, "docs/reference/dead-letters.md")
	internal := map[string][]string{"## Headers": firstColumn(t, read(t, "docs/internals/retries.md"), "## Internal headers")}
	for section, want := range map[string][]string{
		"## Headers": slices.Concat(constants(t, "internal/job/failure_headers.go", "Header"), constants(t, "internal/delayqueue/route.go", "Header"),
			constants(t, "internal/job/origin.go", "Header"), []string{eventmark.Header}),
		"## Reasons": slices.Concat(constants(t, "actors/disposition_dead_letter.go", "reason"), constants(t, "internal/job/failure_headers.go", "Reason"),
			[]string{jobrecord.ReasonExpected}),
	} {
		slices.Sort(want)
		got := slices.Concat(firstColumn(t, doc, section), internal[section])
		slices.Sort(got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("docs/reference/dead-letters.md, %s (-code +document):\n%s", section, diff)
		}
	}
}

// constants are the values of the string constants whose names have the prefix,
// sorted.
func constants(t *testing.T, file, prefix string) []string {
	t.Helper()
	var values []string
	for _, m := range regexp.MustCompile(`(?m)^(?:\t|const )`+prefix+`[A-Z]\w*\s+=\s"([^"]+)"`).FindAllStringSubmatch(read(t, file), -1) {
		values = append(values, m[1])
	}
	slices.Sort(values)
	return values
}

// firstColumn are the words in code style at the beginning of the rows below a
// heading, up to the next one, sorted.
func firstColumn(t *testing.T, doc, heading string) []string {
	t.Helper()
	_, section, found := strings.Cut(doc, heading+"\n")
	if !found {
		t.Fatalf("no %q", heading)
	}
	section, _, _ = strings.Cut(section, "\n#")
	var values []string
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(section, -1) {
		values = append(values, m[1])
	}
	slices.Sort(values)
	return values
}
