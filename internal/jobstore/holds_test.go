package jobstore_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/test/storetest"
)

func holdChange(key string, d time.Duration) jobrecord.HoldChange {
	return jobrecord.HoldChange{Scope: jobrecord.NewHoldScope("task:a", key), Throttle: "task:a", Key: key, For: d}
}

func (l *lateRig) changeHold(c jobrecord.HoldChange) error {
	return l.ChangeHold(l.t.Context(), c)
}

func (l *lateRig) wantHolds(want string) {
	l.t.Helper()
	records := l
	all, version, err := records.Holds(l.t.Context())
	l.ok(err)
	var keys []string
	for _, h := range all {
		keys = append(keys, h.Key)
	}
	storetest.Want(l.t, "the held keys", strings.Join(keys, " "), want)
	storetest.Want(l.t, "their version", storetest.Must(records.HoldsVersion(l.t.Context()))(l.t), version)
}

func lateHolds(l *lateRig) {
	for _, d := range []time.Duration{time.Hour, 0, 2 * time.Hour} {
		l.ok(l.changeHold(holdChange("a", d)))
		l.copiesChangeNothing(fmt.Sprint("after a hold for ", d))
	}
	l.wantHolds("a")
}

// The first change stops just before its write, as on a frozen instance, until its caller has given up and released the key.
func holdOnAFrozenInstance(l *lateRig) {
	other := &lateRig{Store: storetest.Start(l.t, l.plain, jobstore.Options{}), t: l.t}
	c := holdChange("a", time.Hour)
	c.SentBy = time.Now().Add(-time.Minute)
	var frozen sync.Once
	l.failWith(func(text string) error {
		if strings.Contains(text, "INSERT INTO magne_hold") {
			frozen.Do(func() { l.ok(other.changeHold(holdChange("a", 0))) })
		}
		return nil
	})
	storetest.Want(l.t, "the change is late", errors.Is(l.changeHold(c), jobrecord.ErrLateHold), true)

	c = holdChange("b", time.Hour)
	c.Expires = time.Now().Add(-time.Millisecond)
	storetest.Want(l.t, "an expired change is late", errors.Is(l.changeHold(c), jobrecord.ErrLateHold), true)
	l.wantHolds("")
}

func limitAndSweepOfHolds(l *lateRig) {
	l.ok(l.changeHold(holdChange("a", time.Hour)))
	storetest.Exec(l.t, l.plain, fmt.Sprintf(`WITH RECURSIVE n (i) AS (SELECT 2 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
		INSERT INTO magne_hold SELECT 'other' || i, 'other', 'key', version, changed, updated FROM magne_hold, n`, jobrecord.MaxHolds))
	storetest.WantError(l.t, l.changeHold(holdChange("b", time.Hour)), "5000 keys are held already")
	l.ok(l.changeHold(holdChange("a", 2*time.Hour)))
	l.ok(l.changeHold(holdChange("a", 0)))
	l.ok(l.changeHold(holdChange("b", time.Hour)))

	storetest.Exec(l.t, l.plain, "UPDATE magne_hold SET updated = updated - 26 * 3600 * 1000 WHERE throttle = 'other'")
	l.wantHolds("b")
	storetest.Must(l.Sweep(l.t.Context()))(l.t)
	storetest.Want(l.t, "the rows of a and b", storetest.CountRows(l.t, l.plain, "magne_hold"), 2)
}
