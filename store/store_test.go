package store

import (
	"reflect"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/internal/jobstore"
)

// A field that is missing here, or has another tag, would be lost without an error when a reply is decoded.
func TestTypesMatchThoseOfJobstore(t *testing.T) {
	t.Parallel()
	compare(t, reflect.TypeFor[Page](), reflect.TypeFor[jobstore.Page]())
	compare(t, reflect.TypeFor[Filter](), reflect.TypeFor[jobstore.Filter]())
	compare(t, reflect.TypeFor[Counts](), reflect.TypeFor[jobstore.Counts]())
}

func compare(t *testing.T, public, internal reflect.Type) {
	t.Helper()
	notInReplies := []string{"Args", "Now", "KeepSeconds", "Steps"} // to the requests of package magne
	switch {
	case public == internal:
	case public.Kind() != internal.Kind():
		t.Errorf("%v does not match %v", public, internal)
	case public.Kind() == reflect.Pointer || public.Kind() == reflect.Slice:
		compare(t, public.Elem(), internal.Elem())
	case public.Kind() == reflect.Struct:
		for want := range internal.Fields() {
			if got, ok := public.FieldByName(want.Name); ok && got.Tag == want.Tag {
				compare(t, got.Type, want.Type)
			} else if !slices.Contains(notInReplies, want.Name) {
				t.Errorf("%v lacks the field %s with the tag `%s`", public, want.Name, want.Tag)
			}
		}
		for got := range public.Fields() {
			if _, ok := internal.FieldByName(got.Name); !ok {
				t.Errorf("%v lacks the field %s", internal, got.Name)
			}
		}
	}
}
