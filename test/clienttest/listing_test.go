package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/database"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/magnetest"
	"github.com/magne-actors/magne-actors/store"
	"github.com/magne-actors/magne-actors/task"
)

var (
	listedMail = magne.Func[string, string]{Name: "mail"}
	idleMail   = magne.Job[string]{Name: "mail", Queue: "idle"}
)

func deliverMail(_ context.Context, to string) (string, error) {
	if to == "nobody" {
		return "", task.Discard(errors.New("no address"))
	}
	return "sent", nil
}

func listingStore(t *testing.T) *store.Store {
	db, err := database.Open("sqlite:"+filepath.Join(t.TempDir(), "jobs.db"), database.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	s, err := store.Open(t.Context(), db, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func awaitCounts(t *testing.T, to magne.Caller, queue string, want store.Counts) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%s has %+v", queue, want), func() (bool, any) {
		got, err := magne.Counts(t.Context(), to, queue)
		return err == nil && got == want, fmt.Sprint(got, err)
	})
}

// fillAndList runs three jobs, leaves two queued, and checks the lists and counts.
func fillAndList(t *testing.T, m *magne.Runtime) {
	for _, j := range [][2]string{{"a1", "Ada"}, {"a2", "nobody"}, {"b3", "Bob"}} {
		_, _ = listedMail.Call(t.Context(), m, j[1], magne.ID(j[0])) // the lists show the outcome
		testenv.Eventually(t, "the outcome is recorded", func() (bool, any) {
			page, err := magne.List(t.Context(), m, store.Filter{State: store.Running})
			return err == nil && len(page.Jobs) == 0, err
		})
	}
	if _, err := idleMail.SendMany(t.Context(), m, []string{"x", "y"}); err != nil {
		t.Fatal(err)
	}
	awaitCounts(t, m, "mail", store.Counts{Failed: 1})
	awaitCounts(t, m, "idle", store.Counts{Queued: 2})
	for f, want := range map[store.Filter]string{
		{Task: "mail", Limit: 2}: "b3 a2 a1", {State: store.Failed}: "a2", {IDPrefix: "a", Limit: 1}: "a1 a2", {Grep: "ada"}: "a1",
		{Queue: "idle"}: "", {Since: time.Now().Add(time.Hour)}: "",
	} {
		if got := strings.Join(listAll(t, m, f), " "); got != want {
			t.Errorf("%+v: got %q, want %q", f, got, want)
		}
	}
	if _, err := magne.List(t.Context(), m, store.Filter{Limit: 1001}); !strings.Contains(fmt.Sprint(err), "1 to 1000") {
		t.Errorf("got %v, want an error about the limit", err)
	}
}

func listAll(t *testing.T, to magne.Caller, f store.Filter) (ids []string) {
	for {
		page, err := magne.List(t.Context(), to, f)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range page.Jobs {
			ids = append(ids, r.ID)
			if r.Result != nil {
				t.Errorf("got %+v, want no result", r)
			}
		}
		if f.After = page.Next; f.After == "" {
			return ids
		}
	}
}

func TestListingInGo(t *testing.T) {
	var r magnetest.Recorder
	magnetest.Stub(&r, listedMail, deliverMail)
	fillAndList(t, magne.From(r.Context(t.Context())))
	fillAndList(t, magnetest.StartWith(t, magne.Options{Store: listingStore(t)}, listedMail.Do(deliverMail), idleMail))
}

func TestListingInEachLanguageOnRabbitMQ(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	node := testenv.SharedNode(t)
	vhost, address := node.VirtualHost(t)
	fillAndList(t, magnetest.StartWith(t, magne.Options{URL: address, Store: listingStore(t)}, listedMail.Do(deliverMail), idleMail))

	dir := testenv.File(t, "test/clienttest/testdata/listing")
	env := append(sdks(t), "NODE_PATH="+amqplib(t), "BROKER="+address, "SENDER="+senderURL(t, node, vhost, address))
	succeed(t, dir, env, testenv.Conda(t, "python-old", "python3"), "-B", "cases.py")
	succeed(t, dir, env, "node", "cases.js")
}

// senderURL adds a user who may publish, but not consume, and returns the address with its login.
func senderURL(t *testing.T, node *testenv.Node, vhost, address string) string {
	user := testenv.Name(t)
	if _, err := node.Eval(t.Context(), fmt.Sprintf(`U = <<%q>>, rabbit_auth_backend_internal:add_user(U, <<"secret">>, U),
		rabbit_auth_backend_internal:set_permissions(U, <<%q>>, <<"^$">>, <<".*">>, <<"^amq">>, U).`, user, vhost)); err != nil {
		t.Fatal(err)
	}
	sender, _ := url.Parse(address)
	sender.User = url.UserPassword(user, "secret")
	return sender.String()
}

func TestListingCountsPrefetchedRunningAndWaitingJobs(t *testing.T) {
	slow := magne.Job[bool]{Name: "slow", Concurrency: 1}
	m := magnetest.StartWith(t, magne.Options{Store: listingStore(t)}, slow.Do(func(_ context.Context, later bool) error {
		if later {
			return task.Retry(errors.New("later"), time.Hour)
		}
		<-t.Context().Done()
		return nil
	}))
	if _, err := slow.SendMany(t.Context(), m, append([]bool{true}, make([]bool, 10)...)); err != nil {
		t.Fatal(err)
	}
	awaitCounts(t, m, "slow", store.Counts{Queued: 9, Running: 1, Waiting: 1})
}

func TestListingShortensAPageThatIsTooLarge(t *testing.T) {
	fail := magne.Job[int]{Name: "fail", Concurrency: 50}
	o := magne.Options{Store: listingStore(t), Logger: slog.New(slog.DiscardHandler)}
	m := magnetest.StartWith(t, o, fail.Do(func(context.Context, int) error { return task.Discard(errors.New(strings.Repeat("<", 1000))) }))
	if _, err := fail.SendMany(t.Context(), m, make([]int, 250)); err != nil {
		t.Fatal(err)
	}
	awaitCounts(t, m, "fail", store.Counts{Failed: 250})
	if got := len(listAll(t, m, store.Filter{Limit: 1000})); got != 250 {
		t.Errorf("got %d jobs, want 250", got)
	}
}

func TestListingFollowsTheConfiguration(t *testing.T) {
	const hidden = "MAGNE_CONTROL_WEB_BODIES=false "
	for _, c := range []struct{ env, grep, want string }{
		{"", "text", "<nil>"},
		{"MAGNE_STORE_READERS=[ops]", "", "may not list"},
		{hidden, "", "may not list"},
		{hidden + "MAGNE_STORE_READERS=[guest]", "", "<nil>"},
		{hidden + "MAGNE_STORE_READERS=[guest]", "text", "control.web.bodies hides"},
	} {
		f, err := config.Parse(strings.NewReader("version: 1\npools: {mail: {store: true}}"), "magne.yaml", strings.Fields(c.env))
		if err != nil {
			t.Fatal(err)
		}
		configured, err := f.Options(nil, task.NewMux())
		if err != nil {
			t.Fatal(err)
		}
		m := magnetest.StartWith(t, magne.Options{Store: listingStore(t), Configure: func(o *actors.Options) {
			o.StoreReaders = configured.StoreReaders
			o.HideBodies = configured.HideBodies
		}}, listedMail.Do(deliverMail))
		if _, err := magne.List(t.Context(), m, store.Filter{Grep: c.grep}); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
		awaitCounts(t, m, "mail", store.Counts{})
	}
}
