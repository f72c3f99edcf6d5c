package setupcmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/magne-actors/magne-actors/internal/sdkfiles"
	"github.com/magne-actors/magne-actors/internal/version"
	"github.com/magne-actors/magne-actors/sdk"
)

const (
	// npmArchive is the npm package that a TypeScript app gets, so that its SDK matches this program.
	npmArchive = "magne-actors-" + version.Number + ".tgz"
	// nodeCopy is the folder for a copy of the npm package. The name magne-actors may be taken by this program.
	nodeCopy = "magne-actors-sdk"

	packageJSON = `{
  "private": true,
  "type": "module",
  "scripts": { "check": "tsc" }
}
`
	tsconfigJSON = `{
  "compilerOptions": { "strict": true, "noEmit": true, "skipLibCheck": true, "target": "es2022", "module": "nodenext" }
}
`
)

// addTypeScriptProject adds the project files and the npm package to an app, unless dir has them already.
// An installed package must stay, because it may also provide this program.
func addTypeScriptProject(files map[string][]byte, dir string) (err error) {
	for name, text := range map[string]string{"package.json": packageJSON, "tsconfig.json": tsconfigJSON} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			files[name] = []byte(text)
		}
	}
	if !hasNodePackage(dir) {
		files[npmArchive], err = sdkfiles.NodePackage()
	}
	return err
}

// npmInstall returns the command that installs the dependencies of a TypeScript app.
func npmInstall(files map[string][]byte) string {
	if files[npmArchive] == nil {
		return "npm install tsx typescript"
	}
	return "npm install ./" + npmArchive + " tsx typescript"
}

// adaptJavaScript adds a copy of the package to the JavaScript app, unless the project has installed it. If
// Node.js would load the worker as an ES module, it also makes the worker use import.
func adaptJavaScript(files map[string][]byte, dir string) (err error) {
	worker := string(files["worker.js"])
	if !hasNodePackage(dir) {
		worker = strings.Replace(worker, "'magne-actors'", "'./"+nodeCopy+"/index.js'", 1)
		err = addFiles(files, sdk.Files, "node", nodeCopy)
	}
	if inESModuleProject(dir) {
		worker = strings.Replace(worker, "'use strict'\n", "", 1)
		worker = regexp.MustCompile(`const (\{.*\}) = require\((.*)\)`).ReplaceAllString(worker, "import $1 from $2")
	}
	files["worker.js"] = []byte(worker)
	return err
}

func hasNodePackage(dir string) bool {
	return nearest(dir, "node_modules/magne-actors/package.json") != nil
}

// inESModuleProject reports whether the nearest package.json in or above dir has "type": "module".
func inESModuleProject(dir string) bool {
	var manifest struct{ Type string }
	return json.Unmarshal(nearest(dir, "package.json"), &manifest) == nil && manifest.Type == "module"
}

// nearest returns the content of the file name in dir or its closest parent, as Node.js would find it.
// It returns nil if there is none.
func nearest(dir, name string) []byte {
	dir, err := filepath.Abs(dir)
	for ; err == nil; dir = filepath.Dir(dir) {
		if text, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			return text
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	return nil
}
