package workerprogram

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/workdir"
)

// Program names a worker program.
type Program struct {
	Name     string   // MODULE:NAME, FILE.py, FILE.py:NAME or a file for Node.js; "" runs only the tasks of django.tasks
	Modules  []string // further Python modules with tasks
	Settings string   // Django's settings module
	Dir      string   // the working directory of the worker processes; "" means that of this process
}

// Error says why a program cannot be run, and what to do.
type Error struct {
	Err    error
	Advice string
}

func (e *Error) Error() string { return e.Err.Error() + ": " + e.Advice }

// Parse reads a program from the words that would follow `magne-actors run`.
func Parse(text string) (p Program, err error) {
	words := strings.Fields(strings.Replace(text, "--settings=", "--settings ", 1))
	if i := slices.Index(words, "--settings"); i >= 0 && i+1 < len(words) {
		p.Settings = words[i+1]
		words = slices.Delete(words, i, i+2)
	}
	switch {
	case slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, "-") }):
		return p, errors.New("the only possible flag is --settings MODULE: use the pool's keys, such as workers, or put a whole command into process.command")
	case len(words) == 0 && p.Settings != "":
		return p, nil
	case len(words) == 0 || !IsName(words[0]):
		return p, errors.New(`not a Python or Node.js program: write it like "tasks:worker" or worker.js, or put a whole command into process.command`)
	}
	p.Name = words[0]
	p.Modules = words[1:]
	return p, nil
}

// IsName reports whether a word has the form of Program.Name.
func IsName(word string) bool {
	return isForNode(word) || regexp.MustCompile(`\.py$|^[^:]+:\w+$`).MatchString(word)
}

// IsTypeScript reports whether a file's name has an extension of TypeScript.
func IsTypeScript(file string) bool {
	return slices.Contains([]string{".ts", ".mts", ".cts"}, filepath.Ext(file))
}

func isForNode(file string) bool {
	return IsTypeScript(file) || slices.Contains([]string{".js", ".mjs", ".cjs"}, filepath.Ext(file))
}

// File returns the file that the program names, or "" if it names a module.
func (p Program) File() string {
	if isForNode(p.Name) {
		return p.Name
	}
	if file, _, _ := strings.Cut(p.Name, ":"); strings.HasSuffix(file, ".py") {
		return file
	}
	return ""
}

// Command returns the command of the program's worker processes. It may block while it asks node how to run
// TypeScript. The error is an *Error. If only this machine lacks something, such as the file, Command also
// returns the most likely command.
func (p Program) Command(ctx context.Context) (command []string, err error) {
	if isForNode(p.Name) {
		command, err = p.nodeCommand(ctx)
	} else {
		command, err = p.pythonCommand()
	}
	if command == nil || p.Settings == "" {
		return command, err
	}
	if !slices.Contains(command, "magne_actors") {
		return nil, &Error{errors.New("--settings is for a Django project with the package magne_actors"), "leave it out"}
	}
	return append(command, "--settings", p.Settings), err
}

func (p Program) nodeCommand(ctx context.Context) ([]string, error) {
	if len(p.Modules) > 0 {
		return nil, &Error{fmt.Errorf("unexpected argument %q", p.Modules[0]), "import the other files in " + p.Name}
	}
	plain := []string{"node", p.Name}
	withTsx := []string{"node", "--import", "tsx", p.Name}
	switch _, err := os.Stat(workdir.Join(p.Dir, p.Name)); {
	case err != nil:
		return plain, &Error{err, "name the file that calls worker.run()"}
	case !IsTypeScript(p.Name):
		return plain, nil
	case p.hasTsx(ctx):
		return withTsx, nil
	case p.nodeSucceeds(ctx, "process.exit(process.features.typescript ? 0 : 1)"):
		return plain, nil
	}
	return withTsx, &Error{errors.New("node cannot run TypeScript here"), "run `npm install tsx`, or use Node.js 22.18 or later"}
}

// hasTsx looks in the usual place first, because most commands read the configuration, and starting node is slow.
func (p Program) hasTsx(ctx context.Context) bool {
	_, err := os.Stat(workdir.Join(p.Dir, "node_modules/tsx/package.json"))
	return err == nil || p.nodeSucceeds(ctx, "require.resolve('tsx')")
}

func (p Program) nodeSucceeds(ctx context.Context, script string) bool {
	cmd := exec.CommandContext(ctx, "node", "-e", script)
	cmd.Dir = p.Dir
	return cmd.Run() == nil
}

func (p Program) pythonCommand() (command []string, unreadable error) {
	command = []string{"python3", "-m", "magne_actors"}
	if p.Name == "" {
		return command, nil
	}
	file, name, _ := strings.Cut(p.Name, ":")
	module, isFile := strings.CutSuffix(filepath.Clean(file), ".py")
	if isFile {
		text, err := os.ReadFile(workdir.Join(p.Dir, file))
		if err != nil {
			unreadable = &Error{err, "name the file that has the Worker"}
		}
		// Programs with a copied magne_worker.py call worker.run() themselves. Only they can be outside the directory.
		isScript := regexp.MustCompile(`(?m)^(from|import) magne_worker\b`).Match(text) || err != nil && !filepath.IsLocal(module)
		if isScript && name == "" && len(p.Modules) == 0 {
			return []string{"python3", "-u", file}, unreadable
		}
	}
	if !filepath.IsLocal(module) {
		return nil, &Error{fmt.Errorf("%s is not a module below the working directory", file), "use the application's directory as the working directory, and a relative path"}
	}
	worker := strings.ReplaceAll(module, "/", ".") + ":" + cmp.Or(name, "worker")
	return slices.Concat(command, []string{worker}, p.Modules), unreadable
}
