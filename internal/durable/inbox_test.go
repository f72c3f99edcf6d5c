package durable

import (
	"encoding/json"
	"strconv"
	"testing"
)

func TestRestartsRememberTheLatestSignals(t *testing.T) {
	signal := func(o SignalOptions) Row {
		return Row{Kind: KindInbox, Name: Pair("paid", o.ID("paid")), Value: json.RawMessage("1")}
	}
	withoutKey := func(n int) Row { return signal(SignalOptions{Request: strconv.Itoa(n)}) }
	withKey := signal(SignalOptions{Key: "k"})
	round := Row{Kind: KindRound}
	takeAndRestart := func(signals ...Row) {
		rows := append([]Row{round}, signals...)
		in, _ := NewInbox(rows, nil, 0)
		for _, s := range in.Unread() {
			in.Take(s)
		}
		round.Value, _ = json.Marshal(Round{Taken: in.Remembered(rows)})
	}
	takeAndRestart(withKey, withoutKey(0))
	var later []Row
	for n := range maxRemembered {
		later = append(later, withoutKey(n+1))
	}
	takeAndRestart(later...)
	takeAndRestart()
	takeAndRestart()

	in, _ := NewInbox([]Row{round, withKey, withoutKey(0), withoutKey(1), withoutKey(maxRemembered)}, nil, 0)
	if got := in.Unread(); len(got) != 1 || got[0].Row.Name != withoutKey(0).Name {
		t.Errorf("got the unread signals %v, want only the oldest without a key", got)
	}
}
