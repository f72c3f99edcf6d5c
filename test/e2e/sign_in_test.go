package e2e_test

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// printedLink waits for the link that the command ui prints.
func printedLink(t *testing.T, ui *instance.Process) string {
	t.Helper()
	testenv.Eventually(t, "ui prints the address", func() (bool, any) { return strings.HasSuffix(ui.Stdout.String(), "\n"), ui.Stderr })
	return strings.TrimSpace(ui.Stdout.String())
}

// signInToUI runs the command ui, and returns a function that reads a page.
func signInToUI(t *testing.T, a *instance.App) func(path string) string {
	return signInWith(t, instance.Spawn(t, a.Dir, nil, nil, "ui", "--print", "--socket", a.Socket))
}

// signInWith opens the link that a running command ui prints, and returns a function that reads a page.
func signInWith(t *testing.T, ui *instance.Process) func(path string) string {
	root, signIn, _ := strings.Cut(printedLink(t, ui), "/ui/")
	jar, _ := cookiejar.New(nil) // never fails
	client := http.Client{Jar: jar, Timeout: testenv.Timeout}
	read := func(path string) string {
		response, err := client.Get(root + "/ui/" + path)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(body)
	}
	read(signIn)
	return read
}

// signInAsLogged runs the command that an instance has logged, in another directory and without the instance's
// variables. It returns a function that reads a page.
func signInAsLogged(t *testing.T, p *instance.Process) func(path string) string {
	t.Helper()
	const message = "to open the web UI, run"
	p.Says(message)
	var commands []string
	for line := range strings.Lines(p.Stderr.String()) {
		if strings.Contains(line, message) {
			commands = append(commands, instance.Decode[struct{ Command string }](t, line).Command)
		}
	}
	if len(commands) != 1 {
		t.Fatalf("got the commands %q, want one", commands)
	}
	// With exec, the end of the test stops ui itself and not only its shell.
	command := strings.Replace(commands[0], instance.Program(t), "exec "+instance.Program(t), 1)
	return signInWith(t, instance.Follow(t, instance.Prepare(t.TempDir(), "sh", "-c", command+" --print")))
}

func TestLoggedCommandOpensTheWebUIOfItsInstance(t *testing.T) {
	t.Parallel()
	shared := instance.Setup{}.Write(t).Dir
	for _, tt := range []struct{ name, dir, yaml, env string }{
		{name: "default"},
		{name: "first_in_runtime_dir", env: "XDG_RUNTIME_DIR=" + shared},
		{name: "second_in_runtime_dir", env: "XDG_RUNTIME_DIR=" + shared},
		{name: "state_dir", env: "MAGNE_STATE_DIR=state"},
		{name: "own_socket", dir: "it's a shop", yaml: "control: {socket: ./other.sock}"},
		{name: "long_path", dir: strings.Repeat("d", 120)},
		{name: "replicas", yaml: "processes: 2"},
	} {
		dir := filepath.Join(instance.Setup{}.Write(t).Dir, tt.dir)
		config := "version: 1\nbroker: {embedded: {listen: '" + instance.FreeAddress(t) + "'}}\npools: {" + tt.name + ": {tasks: {hello: {builtin: echo}}}}\n" + tt.yaml
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "staging.yaml"), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		p := instance.Spawn(t, dir, strings.Fields(tt.env), nil, "run", "-c", "staging.yaml")
		p.Says(`"msg":"consuming"`)
		read := signInAsLogged(t, p)
		testenv.Eventually(t, "the web UI shows the pool "+tt.name, func() (bool, any) {
			page := read("")
			return strings.Contains(page, "pool?name="+tt.name), page
		})
	}
}
