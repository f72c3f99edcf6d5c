package localdata

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
)

func TestHoldsAreMovedUnlessTheNewStoreHasChangedThem(t *testing.T) {
	const addHold = "INSERT INTO magne_hold (throttle, version, changed, scope, key, updated) VALUES "
	synctest.Test(t, func(t *testing.T) {
		from := newStore(t, addHold+"('api', 1, 0, 'a', 'kept', 9e15), ('api', 1, 0, 'b', 'released', 9e15), ('api', 1, 0, 'c', 'ended', 1)")
		to := newStore(t, addHold+"('api', 2, 0, 'b', '', 1)")
		file, err := query(t.Context(), from, "SELECT file FROM pragma_database_list WHERE name = 'main'")
		if err != nil {
			t.Fatal(err)
		}
		wantOpen := func(want bool) {
			t.Helper()
			if got, err := (Source{Store: file.keys()[0].(string)}).HasOpenRecords(t.Context()); got != want || err != nil {
				t.Errorf("HasOpenRecords: got %v and %v, want %v", got, err, want)
			}
		}
		wantOpen(true)
		move(t, from, to)
		wantOpen(false)
		got, err := query(t.Context(), to, "SELECT key FROM magne_hold ORDER BY scope")
		if diff := cmp.Diff([]any{"kept", ""}, got.keys()); diff != "" || err != nil {
			t.Errorf("the keys in the new store (-want +got):\n%s%v", diff, err)
		}
	})
}
