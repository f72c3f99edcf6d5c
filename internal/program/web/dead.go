package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"weak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/clip"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/program/admin/messages"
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
	v := &deadView{snapshot: read.snapshot, Due: read.due(r, f.Now), Groups: read.groups[from:to], Pager: pages}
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
	case len(v.Groups) == 0:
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
	for _, q := range deadQueues(p.o.Source.Work().Pools) {
		switch err := p.readQueue(p.scans, read, q); {
		case unreachable(err):
			return "", err
		case q.Pool == "" && errors.Is(err, broker.ErrDenied): // the user may lack access to the queue of undelivered jobs
		case err != nil:
			read.Failures = append(read.Failures, fmt.Sprintf("%s could not be read: %v", q.Name, err))
		}
	}
	slices.SortStableFunc(read.groups, compareGroups)
	read.At = p.o.Now()
	p.dead.Store(read)
	kept := weak.Make(read) // so that the timer does not keep a replaced snapshot in memory
	time.AfterFunc(snapshotRetention, func() { p.dead.CompareAndSwap(kept.Value(), nil) })
	return "", nil
}

func (p *Page) readQueue(ctx context.Context, read *deadSnapshot, q deadQueue) error {
	var groups dlq.Groups
	letters := map[string][]letter{}
	differ := map[string]bool{}
	look, err := p.o.Messages.ReadDead(ctx, q.Name, func(d *broker.Delivery, l *dlq.Letter) {
		groups.Add(l)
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
		g := &group{Group: one, In: q, Key: key(q.Name, one.ID), Total: int64(one.Count), letters: letters[one.ID]}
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
	kept := letter{Letter: *l}
	if withBody {
		body := plainBody(d)
		kept.Body = clip.Text(string(body), keptBody)
		kept.Cut = len(body) > keptBody
	}
	read.bytes += len(kept.Body) + len(l.Traceback) + len(l.CrashReport) + len(l.Error) + rest
	return kept
}

// selectionOf returns the dead letters that a form selects. It accepts only this instance's
// dead-letter queues.
func (p *Page) selectionOf(r *http.Request) (messages.Selection, error) {
	which := messages.Selection{Queue: r.PostFormValue("queue"), Group: r.PostFormValue("group"), ID: r.PostFormValue("letter")}
	which.Max, _ = strconv.Atoi(r.PostFormValue("count"))
	which.Anyway = r.PostForm.Has("anyway")
	for _, q := range deadQueues(p.o.Source.Work().Pools) {
		if q.Name == which.Queue && which.Group != "" && which.Max > 0 {
			which.Work = q.Work
			return which, nil
		}
	}
	return which, errors.New("these dead letters belong to no pool of this instance: read them again")
}

func (p *Page) replay(w http.ResponseWriter, r *http.Request) (string, error) {
	inChords := 0
	done, err := p.changeDead(w, r, "Replayed", func(ctx context.Context, which messages.Selection) (int, error) {
		out, err := p.o.Messages.Replay(ctx, which)
		inChords = out.InChords
		return out.Replayed, err
	})
	return withChordWarning(done, inChords), err
}

func withChordWarning(done string, inChords int) string {
	return strings.TrimSpace(done + " " + messages.ChordWarning(inChords))
}

func (p *Page) drop(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeDead(w, r, "Deleted", p.o.Messages.Drop)
}

func (p *Page) changeDead(w http.ResponseWriter, r *http.Request, did string, do func(context.Context, messages.Selection) (int, error)) (string, error) {
	which, err := p.selectionOf(r)
	if err != nil {
		return "", err
	}
	n, err := do(p.scans, which)
	if _, unread := p.readDead(w, r); unread != nil && n > 0 {
		p.dead.Store(nil) // the old snapshot lists messages that are gone
	}
	return outcome(did, n, which.Max, display.Quantity(which.Max, "dead letter"), err)
}

func (p *Page) save(w http.ResponseWriter, r *http.Request) (string, error) {
	if p.o.HideBodies {
		return "", errors.New("cannot save: the file would contain message bodies, and control.web.bodies is false")
	}
	which, err := p.selectionOf(r)
	if err != nil {
		return "", err
	}
	w.Header().Set("Content-Type", "application/jsonl")
	switch n, err := p.o.Messages.Export(r.Context(), which, w); {
	case n == 0:
		return "", cmp.Or(err, errors.New("these dead letters are no longer in the queue: read them again"))
	case err != nil:
		p.o.Logger.Warn("dead letters were not saved", "queue", which.Queue, "err", err)
		panic(http.ErrAbortHandler) // abort the response, so that a partial download does not look complete
	}
	return "", nil
}
