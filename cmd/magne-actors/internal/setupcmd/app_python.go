package setupcmd

import (
	"os/exec"

	"github.com/magne-actors/magne-actors/sdk"
)

// adaptToMissingPackage replaces the Python app with one that needs no installation, if the workers'
// Python does not have the package magne_actors.
func adaptToMissingPackage(files map[string][]byte, _ string) error {
	if exec.Command("python3", "-B", "-c", "import magne_actors").Run() == nil {
		return nil
	}
	clear(files)
	if err := addFiles(files, apps, "apps/python-file", "."); err != nil {
		return err
	}
	text, err := sdk.Files.ReadFile("python/magne_worker.py")
	files["magne_worker.py"] = text
	return err
}
