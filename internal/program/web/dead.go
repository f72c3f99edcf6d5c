package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
	"weak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
	"github.com/magne-actors/magne-actors/internal/program/selection"
)

// Limits on the dead letters that a snapshot keeps for display. It counts all of them regardless.
const (
	keptLetters = 500      // for each group
	keptBytes   = 16 << 20 // in total; half is reserved for the first message of each group
	keptBody    = 256 << 10

	groupsPerPage = 30
)

type deadSnapshot struct {
	snapshot
	groups []*group // sorted by compareGroups
	bytes  int
	wanted string // the id of a dead letter that is kept regardless of the limits
}

// group holds the dead letters of one queue that have the same error.
type group struct {
	dlq.Group
	In         deadQueue
	Key, Title string
	Total      int64
	Keys       []selection.Key // of all its dead letters
	letters    []letter
}

// Failed reports whether the group's jobs have failed, unlike cancelled jobs.
func (g *group) Failed() bool { return job.IsFailure(g.Reason) }

// compareGroups sorts failures before other dead letters, and then the largest group first.
func compareGroups(a, b *group) int {
	switch {
	case a.Failed() == b.Failed():
		return cmp.Compare(b.Total, a.Total)
	case b.Failed():
		return 1
	}
	return -1
}

// index returns the position of the kept dead letter with this id, or -1.
func (g *group) index(id string) int {
	if id == "" {
		return -1
	}
	return slices.IndexFunc(g.letters, func(l letter) bool { return l.HasID(id) })
}

type letter struct {
	dlq.Letter
	Keys string // the field of a form that selects it
	Body string
	Cut  bool // Body is truncated
}

// deadView is the data of the Dead letters view: a list of groups, one of which is open.
type deadView struct {
	snapshot
	Due    bool
	Groups []*group
	Pager  pager
	Wanted string // the id of the dead letter that a job's view has linked to
	// WantedPool is the pool that the address names, if it has no dead letters.
	WantedPool string

	Open    *group
	Chosen  bool     // the user opened this group; a narrow screen then hides the list
	Pool    *poolRow // the pool that a replay would send to, or nil
	Letter  *letter
	Letters pager
}

func (p *Page) deadLetters(f *frame, r *http.Request) any {
	f.Title = "Dead letters"
	read := cmp.Or(p.dead.Load(), &deadSnapshot{})
	from, to, pages := pageOf(r, "from", len(read.groups), groupsPerPage)
	v := &deadView{snapshot: read.snapshot, Due: read.due(f.Now), Groups: read.groups[from:to], Pager: pages}
	v.Wanted = r.FormValue("id")
	chosen := r.FormValue("group")
	pool := r.FormValue("pool")
	switch i := slices.IndexFunc(read.groups, func(g *group) bool {
		return g.Key == chosen || pool != "" && g.In.Pool == pool || g.index(v.Wanted) >= 0
	}); {
	case i >= 0:
		v.Open = read.groups[i]
		v.Chosen = true
	case v.Wanted != "": // open no other group, which the user might replay by mistake
		v.Due = true
		return v
	case pool != "" || len(v.Groups) == 0:
		v.WantedPool = pool
		return v
	default:
		v.Open = v.Groups[0]
	}
	if i := v.Open.index(v.Wanted); i >= 0 && !r.Form.Has("letter") {
		r.Form.Set("letter", strconv.Itoa(i))
	}
	if w := f.pool(v.Open.In.Pool); w != nil {
		v.Pool = new(rowOf(f, w))
	}
	if from, to, v.Letters = pageOf(r, "letter", len(v.Open.letters), 1); from < to {
		v.Letter = new(v.Open.letters[from])
		v.Letter.Body = indented(v.Letter.Body)
	}
	return v
}

// readDead scans the dead-letter queues and stores a new snapshot. It keeps the old one if the broker
// is unreachable.
func (p *Page) readDead(_ http.ResponseWriter, r *http.Request) (string, error) {
	read := &deadSnapshot{wanted: r.PostFormValue("job")}
	began := p.o.Now()
	queues, gaps := p.allDeadQueues(p.scans)
	read.Failures = gaps
	for _, q := range queues {
		switch err := p.readQueue(p.scans, read, q); {
		case unreachable(err):
			return "", err
		case q.Pool == "" && errors.Is(err, broker.ErrDenied): // the user may lack access to the queue of undelivered jobs
		case err != nil:
			read.Failures = append(read.Failures, fmt.Sprintf("%s could not be read: %v", q.Name, err))
		}
	}
	slices.SortStableFunc(read.groups, compareGroups)
	read.end(began, p.o.Now())
	p.dead.Store(read)
	kept := weak.Make(read) // so that the timer does not keep a replaced snapshot in memory
	time.AfterFunc(snapshotRetention, func() { p.dead.CompareAndSwap(kept.Value(), nil) })
	return "", nil
}

func (p *Page) readQueue(ctx context.Context, read *deadSnapshot, q deadQueue) error {
	var groups dlq.Groups
	letters := map[string][]letter{}
	keys := map[string][]selection.Key{}
	differ := map[string]bool{}
	look, err := p.o.Messages.ReadDead(ctx, q.Name, func(d *broker.Delivery, l *dlq.Letter) {
		groups.Add(l)
		keys[l.Group] = append(keys[l.Group], messages.LetterKey(d))
		if kept := letters[l.Group]; len(kept) > 0 && kept[0].Error != l.Error {
			differ[l.Group] = true
		}
		wanted := l.HasID(read.wanted)
		if wanted {
			read.wanted = "" // ids need not be unique, so keep only the first
		}
		if n := len(letters[l.Group]); wanted || n == 0 && read.bytes < keptBytes || n < keptLetters && read.bytes < keptBytes/2 {
			letters[l.Group] = append(letters[l.Group], read.keep(d, l, !p.o.HideBodies))
		}
	})
	read.Partial = read.Partial || look.Partial
	if look.Warning != "" {
		read.Failures = append(read.Failures, look.Warning)
	}
	for _, one := range groups.List() {
		g := &group{Group: one, In: q, Key: key(q.Name, one.ID), Total: int64(one.Count), Keys: keys[one.ID], letters: letters[one.ID]}
		if len(g.letters) > 0 && !differ[one.ID] { // otherwise the title is what their errors have in common
			g.Title = g.letters[0].Error
		}
		g.Title = cmp.Or(g.Title, one.Error, one.Reason, "No error recorded")
		read.groups = append(read.groups, g)
		read.Total = read.Total + g.Total
	}
	return err
}

func (read *deadSnapshot) keep(d *broker.Delivery, l *dlq.Letter, withBody bool) letter {
	const rest = 512 // estimated size of a dead letter without its long strings
	kept := letter{Letter: *l, Keys: selection.Encode(messages.LetterKey(d))}
	if withBody {
		body := plainBody(d)
		kept.Body = clip.Text(string(body), keptBody)
		kept.Cut = len(body) > keptBody
	}
	read.bytes += len(kept.Body) + len(l.Traceback) + len(l.CrashReport) + len(l.Error) + rest
	return kept
}

// confirmedLetters returns the dead letters that a form selects, and their queue. It accepts only the dead-letter
// queues of pools.
func (p *Page) confirmedLetters(r *http.Request) (deadQueue, messages.Selection, error) {
	shown, err := confirmed(r)
	q, found := p.findDeadQueue(p.scans, func(q deadQueue) bool { return q.Name == r.PostFormValue("queue") })
	if !found {
		err = errors.New("these dead letters belong to no pool of a running instance: read them again")
	}
	return q, messages.Selection{Shown: shown}, err
}

func (p *Page) replay(w http.ResponseWriter, r *http.Request) (string, error) {
	q, which, err := p.confirmedLetters(r)
	if err != nil {
		return "", err
	}
	out, err := p.o.Messages.Replay(p.scans, q, which, r.PostForm.Has("anyway"))
	p.readDeadAgain(w, r)
	o := outcomeOf("Replayed", out.Replayed, which.Shown, "dead letter")
	o.notes = replayNotes(&out)
	return o.report(err)
}

// replayNotes returns sentences about the special cases of a replay.
func replayNotes(out *messages.ReplayResult) []string {
	var notes []string
	if n := out.Restored; n > 0 {
		notes = append(notes, display.Quantity(n, "job")+display.Plural(n,
			" was not a dead letter yet, and runs when it is due.", " were not dead letters yet, and run when they are due."))
	}
	if n := out.Superseded; n > 0 {
		notes = append(notes, display.Number(n)+" would not run, because another job has the id or the same job is pending or done, and"+display.Plural(n, " stays.", " stay."))
	}
	if n := out.Skipped; n > 0 {
		notes = append(notes, display.Number(n)+display.Plural(n, " is cancelled, and stays.", " are cancelled, and stay."))
	}
	if n := out.Unchecked; n > 0 {
		notes = append(notes, display.Number(n)+" could not be checked with the job store. Such a job does not run if its id now means another job.")
	}
	return append(notes, messages.ChordWarning(out.InChords))
}

func (p *Page) drop(w http.ResponseWriter, r *http.Request) (string, error) {
	q, which, err := p.confirmedLetters(r)
	if err != nil {
		return "", err
	}
	n, err := p.o.Messages.Drop(p.scans, q.Name, which)
	p.readDeadAgain(w, r)
	return outcomeOf("Deleted", n, which.Shown, "dead letter").report(err)
}

// readDeadAgain replaces the snapshot after a change, because it may list messages that are gone.
func (p *Page) readDeadAgain(w http.ResponseWriter, r *http.Request) {
	if _, err := p.readDead(w, r); err != nil {
		p.dead.Store(nil)
	}
}

// save responds with the file. page.js counts its lines to report the dead letters that were gone.
func (p *Page) save(w http.ResponseWriter, r *http.Request) (string, error) {
	if p.o.HideBodies {
		return "", errors.New("cannot save: the file would contain message bodies, and control.web.bodies is false")
	}
	q, which, err := p.confirmedLetters(r)
	if err != nil {
		return "", err
	}
	w.Header().Set("Content-Type", "application/jsonl")
	switch n, err := p.o.Messages.Export(r.Context(), q.Name, which, w); {
	case n == 0:
		return outcomeOf("Saved", 0, which.Shown, "dead letter").report(err)
	case err != nil:
		p.o.Logger.Warn("dead letters were not saved", "queue", q.Name, "err", err)
		panic(http.ErrAbortHandler) // abort the response, so that a partial download does not look complete
	}
	return "", nil
}
