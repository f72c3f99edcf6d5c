package selection

import "testing"

func TestASetTakesEachSelectedItemOnce(t *testing.T) {
	twin, single, gone, other := KeyOf(nil, "a", "b"), KeyOf(nil, "ab", ""), KeyOf([]byte("x"), "a", "b"), KeyOf(nil, "a", 1)
	s, err := Parse(Encode(twin, single, twin, gone))
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []struct {
		key  Key
		want bool
	}{{other, false}, {twin, true}, {single, true}, {single, false}, {twin, true}, {twin, false}} {
		if got := s.Take(step.key); got != step.want {
			t.Errorf("step %d: got %t, want %t", i, got, step.want)
		}
	}
	if s.Size() != 4 || s.Missing() != 1 {
		t.Errorf("got %d missing of %d, want 1 of 4", s.Missing(), s.Size())
	}
}

func TestALimitedSetTakesTheFirstItems(t *testing.T) {
	a, b := KeyOf(nil, "a"), KeyOf(nil, "b")
	s, _ := Parse(Encode(a, b))
	s.Limit(1)
	if !s.Take(b) || s.Take(a) || s.Missing() != 0 {
		t.Errorf("got %+v, want only the first item that was found", s)
	}
}

func TestAnEmptyOrDamagedSelectionIsRefused(t *testing.T) {
	whole := Encode(KeyOf(nil, "a"), KeyOf(nil, "b"))
	for _, text := range []string{"", whole[:12], whole + "!"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q: got no error", text)
		}
	}
}
