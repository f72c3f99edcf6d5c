package config

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/go-viper/mapstructure/v2"
	"github.com/spf13/viper"
)

// Load reads the file at path with the process's environment; see Parse.
func Load(path string) (*File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	defer func() { _ = f.Close() }()
	return Parse(f, path, os.Environ())
}

// LoadControl is Load for whoever looks for a running instance: it does not look at the pools,
// of which there may be thousands.
func LoadControl(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	rd := newReader(path, newEnvironment(os.Environ()), thisMachine())
	rd.poolless = true
	return parse(bytes.NewReader(text), rd)
}

// Parse reads a configuration from r. name stands for it in errors; environ is
// the environment in the form of os.Environ, and nil is an empty one.
//
// The error is of type Errors and lists every mistake. As with go/parser, the
// File is returned together with it and holds what could be read; its Options
// repeats the mistakes together with those that it finds itself.
func Parse(r io.Reader, name string, environ []string) (*File, error) {
	return parse(r, newReader(name, newEnvironment(environ), thisMachine()))
}

// ParseBroker is Parse for the embedded broker alone: there need be no pools, and
// broker.url, which may well lead to it, is not looked at.
func ParseBroker(r io.Reader, name string, environ []string) (*File, error) {
	rd := newReader(name, newEnvironment(environ), thisMachine())
	rd.alone = true
	return parse(r, rd)
}

func parse(r io.Reader, rd *reader) (*File, error) {
	f, err := rd.parse(r)
	if err != nil {
		// The table and the structs differ: a mistake in this package, which its tests look for.
		rd.errs = append(rd.errs, &FieldError{Source: rd.file, Message: err.Error()})
	}
	f.read = rd // also when there is nothing else
	if !rd.unread {
		(&checker{f, rd}).all()
	}
	if len(rd.errs) > 0 {
		return f, sorted(rd.errs)
	}
	(&linter{f, rd}).all()
	return f, nil
}

// layout is File as settings have it: everything is a mapping.
type layout struct {
	File  `mapstructure:",squash"`
	Pools map[string]Pool
}

// parse reads the file, puts what else has a say about each key with it, and turns
// the result into a File.
func (r *reader) parse(in io.Reader) (*File, error) {
	settings := map[string]any{}
	r.unread = true
	if y := r.document(in); y != nil {
		r.places[""] = place{r.file, y.Line, y.Column}
		if r.poolless {
			without(y, "pools")
		}
		if v, ok := r.value(r.root, nil, y); ok {
			settings, r.unread = v.(map[string]any), false
			r.apps(settings)
		}
		if r.nodes > r.most { // the rest was not looked at
			settings, r.unread, r.chosen = map[string]any{}, true, map[string][]string{}
		}
	}
	if err := r.merge(settings); err != nil {
		return &File{}, err
	}
	pool := r.root.child("pools").each
	for _, p := range settings["pools"].(map[string]any) {
		p := p.(map[string]any)
		pool.keepFor(p["mode"].(string), p)
		pool.child("retry").inherit(p["retry"].(map[string]any))
	}
	var l layout
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{ErrorUnused: true, Result: &l})
	if err == nil {
		err = d.Decode(settings)
	}
	f := &l.File
	f.read = r
	f.fillWeb()
	for _, name := range r.chosen["pools"] {
		p := l.Pools[name]
		p.Name = name
		f.fill(&p)
		f.Pools = append(f.Pools, p)
	}
	return f, err
}

// merge gives each key of the settings the value that wins: that of its variable,
// of the file, or the default. Viper knows which one. It lower-cases keys and splits
// them at dots, so they are numbers there, and it gets typed values, so that there is
// nothing to convert.
func (r *reader) merge(settings map[string]any) error {
	all := leaves(r.root, nil, settings)
	numbers := map[string]string{} // by leaf.home
	for i, l := range all {
		numbers[l.home.String()] = strconv.Itoa(i)
	}
	v, file := viper.New(), map[string]any{}
	for _, l := range all {
		number := numbers[l.home.String()]
		if l.node.def != "" {
			def, err := l.node.parse(scalar{text: l.node.def})
			if err != nil {
				return fmt.Errorf("default of %s: %w", l.node.path, err)
			}
			v.SetDefault(number, def)
		}
		if value, found := l.in[l.name()]; found {
			file[number] = value
		}
	}
	if err := v.MergeConfigMap(file); err != nil {
		return err
	}
	for home, value := range r.overrides(all) {
		v.Set(numbers[home], value)
	}
	for _, l := range all {
		if value := v.Get(numbers[l.home.String()]); value != nil {
			l.in[l.name()] = value
		}
		if name, isText := l.in[l.name()].(string); isText && l.node.located {
			l.in[l.name()] = r.located(l.path.String(), name)
		}
	}
	return nil
}
