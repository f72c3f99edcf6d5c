package main

import (
	"bytes"
	"context"
	"fmt"
	"go/ast"
	"go/format"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

var internal = regexp.MustCompile(`(^|/)internal(/|$)`)

// packages adds each importable package to the snapshot: its exported names with their types, the
// output of `go doc -all`, and its type information for apidiff.
func packages(ctx context.Context, t *tree, s snapshot) error {
	list, err := outputs(t.goTool(ctx, "list", "-f", `{{if ne .Name "main"}}{{.ImportPath}}{{end}}`, "./..."))
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(strings.Fields(list[0]), internal.MatchString)
	cmds := []*exec.Cmd{t.goTool(ctx, slices.Concat([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, names)...)}
	for _, name := range names {
		cmds = append(cmds, t.goTool(ctx, "doc", "-all", name))
	}
	texts, err := outputs(cmds...)
	if err != nil {
		return err
	}
	compiled := map[string]string{} // export data file of each package, by import path
	for line := range strings.Lines(texts[0]) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[name] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	for i, name := range names {
		pkg, err := imports.Import(name)
		if err != nil {
			return err
		}
		parts := strings.Split(name, "/")
		file := strings.Join(parts[min(3, len(parts)-1):], ".") // the path without the module prefix, such as broker.amqp
		s[goDir+"/"+file+".txt"] = declarations(pkg)
		s[docDir+"/"+file+".txt"] = texts[i+1]
		if s[exportDir+"/"+file+exportExt], err = exportData(pkg); err != nil {
			return err
		}
	}
	return nil
}

const (
	goDir  = "go"
	docDir = "doc"
)

// declarations lists every name that users of a package can reach, one per line with its type. This
// includes the fields and methods of types that users cannot name, such as those of internal
// packages.
func declarations(pkg *types.Package) string {
	r := &typeWalker{pkg: pkg, names: map[*types.TypeName]string{}}
	scope := pkg.Scope()
	for _, name := range scope.Names() {
		if a, ok := scope.Lookup(name).(*types.TypeName); ok && a.Exported() {
			if n, ok := types.Unalias(a.Type()).(*types.Named); ok && r.ours(n.Obj()) {
				r.names[n.Obj()] = name
			}
		}
	}
	for _, name := range scope.Names() {
		o := scope.Lookup(name)
		if !o.Exported() || isForRuntimeOnly(o.Type()) {
			continue
		}
		switch o := o.(type) {
		case *types.Const:
			r.add(name, types.TypeString(o.Type(), r.qualify)+" = "+o.Val().ExactString())
		case *types.TypeName:
			if n, ok := types.Unalias(o.Type()).(*types.Named); !ok || !r.ours(n.Obj()) {
				r.add(name, "alias of "+r.text(types.Unalias(o.Type())))
			}
		default:
			r.add(name, r.text(o.Type()))
		}
		r.visit(o.Type())
	}
	slices.Sort(r.lines)
	return strings.Join(slices.Compact(r.lines), "\n") + "\n"
}

// typeWalker collects the types that are reachable from a package's exported names.
type typeWalker struct {
	pkg   *types.Package
	names map[*types.TypeName]string // the exported name, possibly an alias, of each type in this package
	seen  []*types.TypeName
	lines []string
}

func (r *typeWalker) add(name, typ string) { r.lines = append(r.lines, name+": "+typ) }

// ours reports whether a type must be listed with this package, because it is declared here or in an
// internal package.
func (r *typeWalker) ours(o *types.TypeName) bool {
	return o.Pkg() == r.pkg || o.Pkg() != nil && internal.MatchString(o.Pkg().Path())
}

// visit adds t and all types that users can reach through it.
func (r *typeWalker) visit(t types.Type) {
	if a, ok := t.(*types.Alias); ok && !r.ours(a.Obj()) {
		return // listed with the package that declares the alias
	}
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if r.ours(t.Obj()) && !slices.Contains(r.seen, t.Obj()) {
			r.seen = append(r.seen, t.Obj())
			r.named(t)
		}
	case interface{ Elem() types.Type }: // pointers, slices, arrays, maps, channels
		if m, ok := t.(*types.Map); ok {
			r.visit(m.Key())
		}
		r.visit(t.Elem())
	case *types.Signature:
		for _, vars := range []*types.Tuple{t.Params(), t.Results()} {
			for v := range vars.Variables() {
				r.visit(v.Type())
			}
		}
	}
}

// named adds a type with its fields and methods.
func (r *typeWalker) named(n *types.Named) {
	name, ok := r.names[n.Obj()]
	if !ok {
		name = n.Obj().Name()
	}
	parameters := strings.TrimPrefix(types.TypeString(n, r.qualify), n.Obj().Name())
	switch t := n.Underlying().(type) {
	case *types.Struct:
		r.add(name, parameters+"struct")
		for i := range t.NumFields() {
			f := t.Field(i)
			if !f.Exported() {
				continue
			}
			r.add(name+"."+f.Name(), strings.TrimSpace(r.text(f.Type())+" "+t.Tag(i)))
			r.visit(f.Type())
		}
	case *types.Interface:
		r.add(name, parameters+interfaceText(t))
	default:
		r.add(name, parameters+r.text(t))
		r.visit(t)
	}
	values := types.NewMethodSet(n)
	all := values
	if !types.IsInterface(n) {
		all = types.NewMethodSet(types.NewPointer(n))
	}
	for m := range all.Methods() {
		if !m.Obj().Exported() || isForRuntimeOnly(m.Type()) {
			continue
		}
		r.add(name+"."+m.Obj().Name(), r.text(m.Type()))
		if all != values && values.Lookup(m.Obj().Pkg(), m.Obj().Name()) != nil {
			r.add(name+"."+m.Obj().Name(), "for values, too")
		}
		r.visit(m.Type())
	}
}

// isForRuntimeOnly reports whether a function takes a private.Access. Other modules cannot make such a
// value, so they can neither call the function nor reach its results.
func isForRuntimeOnly(function types.Type) bool {
	signature, ok := function.(*types.Signature)
	if !ok {
		return false
	}
	for param := range signature.Params().Variables() {
		if strings.HasSuffix(param.Type().String(), "/internal/private.Access") {
			return true
		}
	}
	return false
}

// interfaceText describes an interface. If other packages can implement it, the text lists its
// methods, so that adding one is reported as a breaking change.
func interfaceText(t *types.Interface) string {
	var names []string
	for m := range t.Methods() {
		if !m.Exported() {
			return "interface"
		}
		names = append(names, m.Name())
	}
	return "interface of " + strings.Join(names, ", ")
}

// text formats a type without its parameter names, which may change freely.
func (r *typeWalker) text(t types.Type) string {
	before := "var v "
	text := types.TypeString(t, r.qualify)
	if _, ok := t.(*types.Signature); ok {
		before = "func f"
		text = strings.TrimPrefix(text, "func")
	}
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", "package p\n"+before+text, parser.SkipObjectResolution)
	if err != nil {
		return text // the type is not valid Go source, so keep the go/types form
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if f, ok := n.(*ast.FuncType); ok {
			for _, list := range []*ast.FieldList{f.Params, f.Results} {
				for i := range list.NumFields() {
					list.List[i].Names = nil
				}
			}
		}
		return true
	})
	var b bytes.Buffer
	if err := format.Node(&b, files, file.Decls[0]); err != nil {
		return fmt.Sprint(err)
	}
	return strings.TrimPrefix(strings.Replace(b.String(), "func f", "func", 1), "var v ")
}

// qualify omits the names of internal packages, so that moving one is not reported as a change.
func (r *typeWalker) qualify(p *types.Package) string {
	if p == r.pkg || internal.MatchString(p.Path()) {
		return ""
	}
	return p.Name()
}
