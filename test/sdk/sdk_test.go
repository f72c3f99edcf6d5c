package sdk

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

func TestNode(t *testing.T) {
	t.Parallel()
	run(t, "sdk/node", testenv.Program(t, "node"), "--test")
}

// needsFramework matches the test modules that use the helpers for Celery and Dramatiq.
var needsFramework = regexp.MustCompile(`\b(python_with|test_celery|test_dramatiq)\b`)

// TestPython runs the modules that need only the standard library, with the python3 in PATH.
func TestPython(t *testing.T) {
	t.Parallel()
	python := testenv.Program(t, "python3")
	files, _ := filepath.Glob(testenv.File(t, "sdk/python/tests/test_*.py")) // the pattern is valid
	args := []string{"-B", "-m", "unittest", "discover"}                     // only discovery lets a module skip itself
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !needsFramework.Match(text) {
			args = append(args, "-k", "tests."+strings.TrimSuffix(filepath.Base(file), "py")+"*")
		}
	}
	run(t, "sdk/python", python, args...)
}

// TestPythonVersions runs all modules with the newest and the oldest supported Python and Celery.
// tools/conda lists the versions.
func TestPythonVersions(t *testing.T) {
	t.Parallel()
	for _, env := range []string{"python-new", "python-old"} {
		t.Run(env, func(t *testing.T) {
			if env == "python-old" {
				testenv.Extended(t)
			}
			python := testenv.Conda(t, env, "python3")
			t.Parallel()
			run(t, "sdk/python", python, "-B", "-m", "unittest")
		})
	}
}

// noTests matches the summary of a run that has found no tests. Node.js, and Python before 3.12, then exit with 0.
var noTests = regexp.MustCompile(`(?m)^(Ran 0 tests|. tests 0$)`)

func run(t *testing.T, dir, program string, args ...string) {
	t.Helper()
	out, err := instance.Prepare(testenv.File(t, dir), program, args...).CombinedOutput()
	if err != nil || noTests.Match(out) {
		t.Errorf("%s %s: %v\n%s", program, strings.Join(args, " "), err, out)
	}
}
