package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
)

// bypassPythonWrapper puts the real python3 first in PATH. The wrapper of a version manager such as
// pyenv starts several shells for each worker process.
func bypassPythonWrapper() {
	wrapper, err := exec.LookPath("python3")
	if err != nil {
		return // the tests that need Python report it
	}
	out, err := exec.Command(wrapper, "-c", "import sys; print(sys.executable)").Output()
	if dir := filepath.Dir(string(bytes.TrimSpace(out))); err == nil && dir != filepath.Dir(wrapper) {
		_ = os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH")) // the value is valid
	}
}

// compilePythonSDK writes the SDK's bytecode for each interpreter that tests use. Most tests forbid their
// workers to write any, so each worker would compile the SDK, which doubles the time that it needs to start.
func compilePythonSDK() {
	cache, _ := os.UserCacheDir()
	conda, _ := filepath.Glob(filepath.Join(cache, "magne-actors/python-*/bin/python3")) // from scripts/install-deps.sh
	for _, python := range append(conda, "/usr/bin/python3", "python3") {
		compile := exec.Command(python, "-m", "compileall", "--invalidation-mode=checked-hash", "magne_actors")
		compile.Dir = "sdk/python"
		_ = compile.Run() // the tests also work without the bytecode
	}
}
