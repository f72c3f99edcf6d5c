package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"time"
	"weak"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/server/health"
)

// What a reading keeps of the letters. It counts all of them.
const (
	keptLetters = 500      // of one error
	keptBytes   = 16 << 20 // of all; half of it is for the first letter of each error
	keptBody    = 256 << 10

	groupsAtOnce = 30
)

type deadReading struct {
	reading
	groups []*group // the largest first
	bytes  int
}

// group is the letters of one queue with one error.
type group struct {
	dlq.Group
	In         deadQueue
	Key, Title string
	Total      int64
	letters    []letter
}

type letter struct {
	dlq.Letter
	Body string
	Cut  bool // there is more of it
}

// deadView is the errors, and one of them opened.
type deadView struct {
	reading
	Due    bool
	Groups []*group
	Pager  pager

	Open    *group
	Chosen  bool     // by the visitor: a phone shows it alone
	Pool    *poolRow // that would get its tasks, or nil
	Letter  *letter
	Letters pager
}

func (p *Page) deadLetters(f *frame, r *http.Request) any {
	f.Title = "Dead letters"
	read := cmp.Or(p.dead.Load(), &deadReading{})
	from, to, pages := pageOf(r, "from", len(read.groups), groupsAtOnce)
	v := &deadView{reading: read.reading, Due: read.due(r, f.Now), Groups: read.groups[from:to], Pager: pages}
	if len(v.Groups) == 0 {
		return v
	}
	chosen, pool := r.FormValue("group"), r.FormValue("pool")
	v.Open = v.Groups[0]
	if i := slices.IndexFunc(read.groups, func(g *group) bool { return g.Key == chosen || pool != "" && g.In.Pool == pool }); i >= 0 {
		v.Open, v.Chosen = read.groups[i], true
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

// readDead makes a new reading. The old one stays if the broker cannot be reached.
func (p *Page) readDead(_ http.ResponseWriter, r *http.Request) (string, error) {
	read := &deadReading{}
	for _, q := range deadQueues(p.o.Source.Work().Pools) {
		switch err := p.readQueue(lasting(r), read, q); {
		case unreachable(err):
			return "", err
		case q.Pool == "" && errors.Is(err, broker.ErrDenied): // not every user may see the ladder
		case err != nil:
			read.Failures = append(read.Failures, fmt.Sprintf("%s could not be read: %v", q.Name, err))
		}
	}
	sort.SliceStable(read.groups, func(a, b int) bool { return read.groups[a].Total > read.groups[b].Total })
	read.At = p.o.Now()
	p.dead.Store(read)
	kept := weak.Make(read) // or the timer would keep one alive that has been replaced
	time.AfterFunc(keptFor, func() { p.dead.CompareAndSwap(kept.Value(), nil) })
	return "", nil
}

func (p *Page) readQueue(ctx context.Context, read *deadReading, q deadQueue) error {
	var groups dlq.Groups
	letters, differ := map[string][]letter{}, map[string]bool{}
	look, err := p.o.Messages.ReadDead(ctx, q.Name, func(d *broker.Delivery, l *dlq.Letter) {
		groups.Add(l)
		if kept := letters[l.Group]; len(kept) > 0 && kept[0].Error != l.Error {
			differ[l.Group] = true
		}
		if n := len(letters[l.Group]); n == 0 && read.bytes < keptBytes || n < keptLetters && read.bytes < keptBytes/2 {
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
		read.groups, read.Total = append(read.groups, g), read.Total+g.Total
	}
	return err
}

func (read *deadReading) keep(d *broker.Delivery, l *dlq.Letter, withBody bool) letter {
	const rest = 512 // bytes of a letter beside its long texts
	kept := letter{Letter: *l}
	if withBody {
		body := plainBody(d)
		kept.Body, kept.Cut = clip(keptBody, string(body)), len(body) > keptBody
	}
	read.bytes += len(kept.Body) + len(l.Traceback) + len(l.Autopsy) + len(l.Error) + rest
	return kept
}

// lettersOf are those that a form means. It can name no other queue than one of dead letters.
func (p *Page) lettersOf(r *http.Request) (messages.Selection, error) {
	which := messages.Selection{Queue: r.PostFormValue("queue"), Group: r.PostFormValue("group"), ID: r.PostFormValue("letter")}
	which.Max, _ = strconv.Atoi(r.PostFormValue("count"))
	for _, q := range deadQueues(p.o.Source.Work().Pools) {
		if q.Name == which.Queue && which.Group != "" && which.Max > 0 {
			which.Work = q.Work
			return which, nil
		}
	}
	return which, errors.New("these dead letters belong to no pool of this instance: read them again")
}

func (p *Page) replay(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeDead(w, r, "Replayed", p.o.Messages.Replay)
}

func (p *Page) drop(w http.ResponseWriter, r *http.Request) (string, error) {
	return p.changeDead(w, r, "Deleted", p.o.Messages.Drop)
}

func (p *Page) changeDead(w http.ResponseWriter, r *http.Request, did string, do func(context.Context, messages.Selection) (int, error)) (string, error) {
	which, err := p.lettersOf(r)
	if err != nil {
		return "", err
	}
	n, err := do(lasting(r), which)
	if _, unread := p.readDead(w, r); unread != nil && n > 0 {
		p.dead.Store(nil) // it shows what is gone
	}
	return outcome(did, n, which.Max, health.Count(int64(which.Max), "dead letter"), err)
}

func (p *Page) save(w http.ResponseWriter, r *http.Request) (string, error) {
	if p.o.HideBodies {
		return "", errors.New("the file would have the bodies, and control.web.bodies is false")
	}
	which, err := p.lettersOf(r)
	if err != nil {
		return "", err
	}
	w.Header().Set("Content-Type", "application/jsonl")
	switch n, err := p.o.Messages.Export(r.Context(), which, w); {
	case n == 0:
		return "", cmp.Or(err, errors.New("they are no longer there: read them again"))
	case err != nil:
		p.o.Logger.Warn("dead letters were not saved", "queue", which.Queue, "err", err)
		panic(http.ErrAbortHandler) // half a file must not look whole
	}
	return "", nil
}
