package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/supervisor"
)

// setting is the effective value of one key, used to compare configurations.
type setting struct {
	key    string
	value  string // used only for comparison; empty if the key is unset or zero
	shown  string // the value for display
	hidden bool   // the value must not be shown
	auto   bool   // it is not set, so the pool adapts it while it runs
}

// settings returns the settings that a reload cannot change.
func (f *File) settings() []setting {
	w := settingWriter{read: f.read}
	w.structure(reflect.ValueOf(*f), "")
	for i, s := range w.list {
		reread := s.key == "control.token" || s.key == "control.read_token" || s.key == "store.url" && strings.HasPrefix(f.Store.URL.Reveal(), "postgres")
		if file := f.read.files[s.key]; file != "" && reread {
			w.list[i].value = "file:" + file // a new content needs no restart; see CurrentToken and CurrentURL
		}
	}
	if f.HasStore() {
		w.add("store", "", "set", false)
	}
	if f.read.given("fleet") { // even an empty fleet section has an effect
		w.add("fleet", "", "set", false)
	}
	return slices.DeleteFunc(w.list, func(s setting) bool {
		switch {
		case strings.HasPrefix(s.key, "broker.embedded."):
			return !f.Broker.IsEmbedded() // unused with an external broker
		case strings.HasPrefix(s.key, "schedules"), strings.HasPrefix(s.key, "throttles"), strings.HasPrefix(s.key, "outboxes"):
			return true // see DiffSchedules, DiffThrottles and DiffOutbox
		case s.key == "supervision.defaults.restart" || s.key == "supervision.defaults.shutdown":
			return true // compared as part of each pool's settings
		default:
			return false
		}
	})
}

func (f *File) poolSettings(p *Pool) []setting {
	w := settingWriter{read: f.read, around: poolPath(p.Name) + "."}
	w.structure(reflect.ValueOf(*p), "")
	for i := range w.list {
		switch s := &w.list[i]; s.key {
		case "concurrency":
			s.auto = f.autoConcurrency(p)
		case "pipeline":
			s.auto = f.autoPipeline(p)
		case "watermarks.high":
			s.auto = f.autoWatermarks(p)
		default: // a key that is set for a task overrides its code, even if the value is the pool's
			s.auto = strings.HasPrefix(s.key, "retry.tasks") && p.Mode == modeProcess && !f.read.given(w.around+s.key)
		}
	}
	return slices.DeleteFunc(w.list, func(s setting) bool {
		return s.key == "workers" && p.Size != nil || s.key == "program" // a program is compared by the keys that it sets
	})
}

// autoPipeline reports whether the pool may queue extra short tasks for its processes, beyond the
// default pipeline.
func (f *File) autoPipeline(p *Pool) bool {
	return (p.Concurrency == 1 || p.App != "") && !f.read.given(poolPath(p.Name)+".pipeline")
}

// autoWatermarks reports whether the pool's watermarks adapt to its throughput, which they do unless
// one is set.
func (f *File) autoWatermarks(p *Pool) bool {
	marks := poolPath(p.Name) + ".watermarks"
	return !f.read.given(marks+".high") && !f.read.given(marks+".low")
}

// settingWriter flattens a struct into a list of settings, one per key.
type settingWriter struct {
	read   *reader
	around string // the path prefix of the keys
	list   []setting
}

func (w *settingWriter) structure(v reflect.Value, prefix string) {
	for field, value := range v.Fields() {
		name, squash := strings.CutSuffix(field.Tag.Get("mapstructure"), ",squash")
		before := len(w.list)
		switch {
		case !field.IsExported() || name == "-" && field.Type != reflect.TypeFor[Secret]():
		case squash:
			w.structure(value, prefix)
		case name == "-": // a secret's content is listed under the key that names its source
			w.value(value, strings.TrimSuffix(prefix, "."))
		case name == "":
			w.value(value, prefix+strings.ToLower(field.Name))
		default:
			w.value(value, prefix+name)
		}
		if value.IsZero() && len(w.list) > before {
			w.list[before].value = "" // a zero field counts as unset, unlike a zero entry in a map
		}
	}
}

func (w *settingWriter) value(v reflect.Value, key string) {
	switch x := v.Interface().(type) {
	case Secret:
		w.add(key, x.Reveal(), "", true)
		return
	case JSON:
		w.add(key, string(x), "", true) // arguments may be secrets
		return
	case []Secret:
		var all []string
		for _, s := range x {
			all = append(all, s.Reveal())
		}
		w.add(key, fmt.Sprintf("%q", all), "", true)
		return
	case time.Duration:
		w.add(key, x.String(), formatShutdown(x), false)
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			w.value(v.Elem(), key)
		}
	case reflect.Struct:
		w.structure(v, key+".")
	case reflect.Map:
		for _, name := range slices.SortedFunc(slices.Values(v.MapKeys()), func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) }) {
			w.value(v.MapIndex(name), key+component(name.String()))
		}
	case reflect.Slice:
		w.add(key, fmt.Sprintf("%q", v.Interface()), "", true) // arguments may be secrets, too
	default:
		text := fmt.Sprint(v.Interface())
		if v.Kind() == reflect.Uint64 && v.Uint() == ^uint64(0) {
			text = "unlimited"
		}
		w.add(key, text, scalar{text: text, tag: "!!"}.show(), strings.HasPrefix(key, "process.env."))
	}
}

// add appends a setting. Values from environment variables or secret files are hidden, because they
// do not appear in the configuration file.
func (w *settingWriter) add(key, value, shown string, hidden bool) {
	hidden = hidden || w.read.hidden[w.around+key]
	w.list = append(w.list, setting{key: key, value: "=" + value, shown: shown, hidden: hidden})
}

// formatShutdown formats a duration, using "infinity" and "brutal_kill" for those special values.
func formatShutdown(d time.Duration) string {
	switch d {
	case supervisor.Infinity:
		return "infinity"
	case supervisor.BrutalKill:
		return "brutal_kill"
	default:
		return short(d)
	}
}
