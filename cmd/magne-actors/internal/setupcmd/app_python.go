package setupcmd

import (
	"os/exec"

	"github.com/magne-actors/magne-actors/internal/version"
	"github.com/magne-actors/magne-actors/sdk"
)

// pythonCopyNote is the text of magne_actors/COPY.txt. The package recognizes a copy by that file, and then
// warns if it hides an installed package.
const pythonCopyNote = "`magne-actors init` has copied this folder from magne-actors " + version.Number + `.
Workers need nothing else. To send jobs with Jobs, run "pip install pika".
If you install the package magne-actors, delete this folder, because Python would import it instead.
`

// addPythonPackage adds a copy of the package magne_actors to the Python app, unless the workers' Python has
// installed it. The copy would hide an installed package.
func addPythonPackage(files map[string][]byte, _ string) error {
	// The empty entry of sys.path is the current directory, which may have the copy of another app.
	const probe = "import sys; sys.path[:] = filter(None, sys.path); import magne_actors"
	if exec.Command("python3", "-B", "-c", probe).Run() == nil {
		return nil
	}
	files["magne_actors/COPY.txt"] = []byte(pythonCopyNote)
	return addFiles(files, sdk.Files, "python", ".")
}
