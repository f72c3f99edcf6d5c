package doctest

import (
	"go/doc"
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"strings"
	"testing"
)

// runBy lists the files outside examples/guide that documents show, apart from Go tests. The value is the
// test that runs the file.
var runBy = map[string]struct{ file, test string }{
	"examples/django/accounts/views.py":                {"test/clienttest/python_package_test.go", "TestPythonPackage"},
	"examples/django/mysite/jobs.py":                   {"test/clienttest/python_package_test.go", "TestPythonPackage"},
	"examples/fastapi/app.py":                          {"test/clienttest/python_package_test.go", "TestPythonPackage"},
	"examples/go-child/worker.go":                      {"test/e2e/examples_process_test.go", "TestExamplesProcess"},
	"examples/go-events/main.go":                       {"test/doctest/events_test.go", "TestEventsDocumentInGo"},
	"examples/go-web/web.go":                           {"examples/go-web/processes_test.go", "TestWebAndWorkerOnRabbitMQWithPostgreSQL"},
	"examples/go-web/worker.go":                        {"examples/go-web/processes_test.go", "TestWebAndWorkerOnRabbitMQWithPostgreSQL"},
	"examples/go-worker/main.go":                       {"examples/go-worker/main_test.go", "TestJobsAndRecordsSurviveARestart"},
	"examples/nestjs/src/app.module.ts":                {"test/clienttest/frameworks_test.go", "TestNestJS"},
	"examples/nestjs/src/worker.ts":                    {"test/clienttest/frameworks_test.go", "TestNestJS"},
	"examples/php/billing.php":                         {"test/doctest/events_test.go", "TestEventsDocument"},
	"sdk/python/tests/test_hooks.py":                   {"test/sdk/sdk_test.go", "TestPythonVersions"},
	"test/clienttest/testdata/store/store_settings.py": {"test/clienttest/python_store_test.go", "TestPythonStore"},
}

// TestYAMLOfDocuments checks that each block has the lines of the file that it names.
func TestEveryCodeBlockIsRunByATest(t *testing.T) {
	for _, page := range documents(t) {
		for _, f := range fences(t, page) {
			if f.isCode() && !isRun(t, f) {
				t.Errorf("%s:%d: no test runs this block; see test/doctest/doc.go", page, f.line)
			}
		}
	}
}

func isRun(t *testing.T, f fence) bool {
	t.Helper()
	switch {
	case strings.HasPrefix(f.word, savePrefix):
		return f.file == "docs/tutorial.md" || f.file == "README.md"
	case strings.HasSuffix(f.word, "_test.go"):
		return !inExampleWithoutOutput(t, f)
	case path.Dir(path.Dir(f.word)) == "examples/guide":
		return isRunAsGuideSample(t, f.word)
	}
	by, listed := runBy[f.word]
	return listed && declarations(t, f.file, by.file)[by.test]
}

// inExampleWithoutOutput reports whether the block shows an Example that `go test` compiles but does not run.
func inExampleWithoutOutput(t *testing.T, f fence) bool {
	t.Helper()
	source := read(t, f.word)
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, f.word, source, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	for _, example := range doc.Examples(file) {
		code := source[positions.Position(example.Code.Pos()).Offset:positions.Position(example.Code.End()).Offset]
		if example.Output == "" && !example.EmptyOutput && strings.Contains(trim(code), trim(f.text)) {
			return true
		}
	}
	return false
}

// isRunAsGuideSample reports whether TestGuideSamples starts the file, or a file that imports or runs it.
func isRunAsGuideSample(t *testing.T, file string) bool {
	t.Helper()
	dir, name := path.Split(file)
	module := regexp.QuoteMeta(strings.TrimSuffix(name, path.Ext(name)))
	uses := regexp.MustCompile(`(?m)^(from|import) ` + module + `\b|from '\./` + module + `\.ts'|(unittest|--test) ` + module + `\b`)
	if strings.HasPrefix(name, "test_") { // unittest without arguments finds it
		uses = regexp.MustCompile(`unittest (` + module + ` )?>`)
	}
	for _, l := range languages {
		if path.Ext(l.worker) != path.Ext(name) || !isFile(dir+l.worker) {
			continue
		}
		for _, started := range []string{l.worker, l.app[len(l.app)-1], "check.sh"} {
			if started == name || isFile(dir+started) && uses.MatchString(read(t, dir+started)) {
				return true
			}
		}
	}
	return false
}
