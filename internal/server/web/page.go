package web

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"fmt"
	"hash/crc32"
	"html/template"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/admin/messages"
	"github.com/magne-actors/magne-actors/internal/control"
	"github.com/magne-actors/magne-actors/internal/dlq"
	"github.com/magne-actors/magne-actors/internal/fleet"
	"github.com/magne-actors/magne-actors/internal/server/health"
)

//go:embed templates static
var files embed.FS

const (
	root = control.PagePath

	// A browser comes again after leastRest, and later the more there is to look through. So a
	// tree of ten thousand nodes is shown less often, and costs no more.
	leastRest, mostRest = 2 * time.Second, 30 * time.Second
	restPerPool         = 50 * time.Millisecond
	restPerNode         = time.Millisecond // or task

	writeTimeout = 30 * time.Second
)

// Messages reads and changes messages; see messages.Service.
type Messages interface {
	ReadDead(ctx context.Context, queue string, see func(*broker.Delivery, *dlq.Letter)) (messages.Coverage, error)
	Replay(ctx context.Context, which messages.Selection) (int, error)
	Drop(ctx context.Context, which messages.Selection) (int, error)
	Export(ctx context.Context, which messages.Selection, to io.Writer) (int, error)
	ReadDelayed(ctx context.Context, see func(*broker.Delivery, messages.DelayedJob)) (messages.Coverage, error)
	Cancel(ctx context.Context, tasks []messages.DelayedJob) (int, error)
	Reschedule(ctx context.Context, tasks []messages.DelayedJob, due time.Time) (int, error)
}

// Options are what a Page shows. The first four are required.
type Options struct {
	Source   control.Source // with Work, Inspect, Tasks and Operator
	Messages Messages
	Lengths  health.ProberOptions // how the broker is asked for the lengths of queues; the Page says which
	// Trees asks all instances of the fleet for their supervision trees. It blocks until they have
	// replied or ctx ends.
	Trees func(ctx context.Context) (*fleet.Replies, error)

	Instance, Broker string // their names
	HideBodies       bool
	Now              func() time.Time // in the zone in which times are shown; nil is time.Now
	Logger           *slog.Logger     // of what is changed; nil is silent
}

// Page answers requests below control.PagePath, several at once.
type Page struct {
	o         Options
	mux       *http.ServeMux
	templates *template.Template
	lengths   *lengths
	peers     *peers

	turn    chan struct{} // holds a token while messages are taken: two looks would each see a part
	dead    atomic.Pointer[deadReading]
	delayed atomic.Pointer[delayedReading]
}

// New makes a Page. It shows counts of messages while Run runs.
func New(o Options) *Page {
	if o.Now == nil {
		o.Now = time.Now
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	p := &Page{o: o, mux: http.NewServeMux(), templates: parse(o.Now, "*"), lengths: newLengths(o.Lengths), turn: make(chan struct{}, 1)}
	p.peers = &peers{ask: o.Trees, wanted: make(chan struct{}, 1)}
	p.mux.HandleFunc("GET "+root+"static/{name}", static)
	p.show("{$}", "overview", p.overview)
	p.show("pool", "pool", p.pool)
	p.show("dead", "dead", p.deadLetters)
	p.show("delayed", "delayed", p.delayedTasks)
	p.show("fleet", "fleet", p.fleet)
	p.act("order", operator, p.order)
	p.act("dead/read", guest, p.inTurn(p.readDead))
	p.act("dead/save", reader, p.inTurn(p.save))
	p.act("dead/replay", operator, p.inTurn(p.replay))
	p.act("dead/delete", operator, p.inTurn(p.drop))
	p.act("delayed/read", guest, p.inTurn(p.readDelayed))
	p.act("delayed/cancel", operator, p.inTurn(p.cancelDelayed))
	p.act("delayed/reschedule", operator, p.inTurn(p.reschedule))
	return p
}

// Run fetches the lengths of queues and the health of the fleet's instances while somebody has a
// view open. It returns nil when ctx ends.
func (p *Page) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer cancel()
	// Goroutines: ends with ctx, and is waited for.
	background.Go(func() { p.peers.run(ctx) })
	return p.lengths.prober.Run(ctx)
}

// ServeHTTP implements http.Handler.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) { guarded(p.mux).ServeHTTP(w, r) }

func static(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("v") {
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	http.ServeFileFS(w, r, files, "static/"+r.PathValue("name"))
}

// staticURL changes with the content of the file, so a browser keeps that and paints without
// asking for it.
func staticURL(name string) (string, error) {
	content, err := files.ReadFile("static/" + name)
	return fmt.Sprintf("%sstatic/%s?v=%x", root, name, crc32.ChecksumIEEE(content)), err
}

// frame is what each view has around it.
type frame struct {
	control.Work
	counts
	Fleet                     *fleet.Status // nil: it is in none
	Title, Tab                string
	Instance, Broker, Version string
	Now                       time.Time
	MayChange, Bodies         bool
	SignedIn                  bool
	View                      any

	status int
}

// pool returns the pool of that name, or nil.
func (f *frame) pool(name string) *control.PoolWork {
	for i := range f.Pools {
		if f.Pools[i].Pool == name {
			return &f.Pools[i]
		}
	}
	return nil
}

// show answers a path with the template of that name and what view gathers.
func (p *Page) show(path, name string, view func(*frame, *http.Request) any) {
	p.mux.HandleFunc("GET "+root+path, func(w http.ResponseWriter, r *http.Request) {
		who := visitorOf(r)
		f := &frame{
			Work: p.o.Source.Work(), Tab: name, Instance: p.o.Instance, Broker: p.o.Broker, Version: p.o.Source.Version, Now: p.o.Now(),
			MayChange: who.role >= operator, Bodies: who.role >= reader && !p.o.HideBodies, SignedIn: who.signedIn, status: http.StatusOK,
		}
		f.counts = p.lengths.of(r.Context(), f.Pools, len(p.turn) > 0)
		if p.o.Source.Fleet != nil {
			f.Fleet = p.o.Source.Fleet()
		}
		f.View = view(f, r)
		render(w, f.status, p.templates, name, f)
	})
}

// Rest is how long the browser waits before it comes again.
func (f *frame) Rest() time.Duration {
	if f.coming {
		return leastRest / 5
	}
	rest := leastRest
	for i := range f.Pools {
		rest += restPerPool + restPerNode*time.Duration(f.Pools[i].Size+f.Pools[i].Running)
	}
	return min(rest, mostRest)
}

func render(w http.ResponseWriter, status int, t *template.Template, name string, data any) {
	var b bytes.Buffer
	if err := t.ExecuteTemplate(&b, name+".html", data); err != nil {
		http.Error(w, "The page could not be rendered. This is a bug: "+err.Error(), http.StatusInternalServerError)
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = b.WriteTo(w) // a browser that went away is no news
}
