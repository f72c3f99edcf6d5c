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

// LoadControl is like Load, for commands that only need to find a running instance. It skips the
// pools, of which there may be thousands.
//
// It is for internal use, and may change in any release.
func LoadControl(path string) (*File, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("config: %w", err)
	}
	rd := newReader(path, newEnvironment(os.Environ()), thisMachine())
	rd.poolless = true
	return parse(bytes.NewReader(text), rd)
}

// Parse reads a configuration from r. name is the file name used in errors. environ is the
// environment in the form of os.Environ; nil means an empty one.
//
// The error is of type Errors and lists every mistake. As with go/parser, a File is returned even
// with an error, and holds what could be read. Its Options method returns the same errors, plus any
// that it finds itself.
func Parse(r io.Reader, name string, environ []string) (*File, error) {
	return parse(r, newReader(name, newEnvironment(environ), thisMachine()))
}

// ParseBroker is like Parse, for running only the embedded broker. Pools are optional, and
// broker.url, which may point to this very broker, is ignored.
//
// It is for internal use, and may change in any release.
func ParseBroker(r io.Reader, name string, environ []string) (*File, error) {
	rd := newReader(name, newEnvironment(environ), thisMachine())
	rd.brokerOnly = true
	return parse(r, rd)
}

func parse(r io.Reader, rd *reader) (*File, error) {
	f, err := rd.parse(r)
	if err != nil {
		// The key table does not match the structs. This is a bug in this package, which its tests
		// check for.
		rd.errs = append(rd.errs, &FieldError{Source: rd.file, Message: err.Error()})
	}
	f.read = rd // needed even if nothing could be parsed
	if !rd.unread {
		(&checker{f, rd}).all()
	}
	if len(rd.errs) > 0 {
		return f, sorted(rd.errs)
	}
	(&linter{f, rd}).all()
	return f, nil
}

// layout is the decoding target for the settings. Unlike File, it has the pools as a map.
type layout struct {
	File  `mapstructure:",squash"`
	Pools map[string]Pool
}

// parse reads the file, applies environment variables and defaults, and decodes the result into a
// File.
func (r *reader) parse(in io.Reader) (*File, error) {
	settings := map[string]any{}
	r.unread = true
	if y := r.document(in); y != nil {
		r.places[""] = place{r.file, y.Line, y.Column}
		if r.poolless {
			without(y, "pools")
		}
		if v, ok := r.value(r.root, nil, y); ok {
			settings = v.(map[string]any)
			r.unread = false
			r.apps(settings)
		}
		if r.nodes > r.maxNodes { // too many values: reading stopped early
			settings = map[string]any{}
			r.unread = true
			r.chosen = map[string][]string{}
		}
	}
	if err := r.programs(settings); err != nil {
		return &File{}, err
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
	f.fillStateDir()
	for _, name := range r.chosen["pools"] {
		p := l.Pools[name]
		p.Name = name
		f.fill(&p)
		f.Pools = append(f.Pools, p)
	}
	return f, err
}

// merge sets each key to its effective value. Viper decides the precedence: environment variable,
// then file, then default. Viper lower-cases keys and splits them at dots, so each key is given to it
// as a number. The values are already typed, so it converts nothing.
func (r *reader) merge(settings map[string]any) error {
	all := leaves(r.root, nil, settings)
	numbers := map[string]string{} // the number used in viper, by leaf.home
	for i, l := range all {
		numbers[l.home.String()] = strconv.Itoa(i)
	}
	v := viper.New()
	file := map[string]any{}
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
