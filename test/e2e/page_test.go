package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rabbitmq/amqp091-go"

	"github.com/magne-actors/magne-actors/internal/test/browser"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
	"github.com/magne-actors/magne-actors/supervisor"
)

const (
	markup    = `<img src=x onerror=alert(1)>"</pre><script>alert(2)</script>`
	pageToken = "a-token-that-may-only-look"
)

// visit is a browser that shows an instance's web UI.
type visit struct {
	*browser.Browser
	t      *testing.T
	app    *instance.App
	queues *instance.Queues
}

// TestPage goes through each view and each action. They share one browser, because starting it
// takes longer than any of the steps.
func TestPage(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	web := instance.FreeAddress(t)
	setup := instance.Setup{
		Pools: "mail: {workers: 1, shutdown: 100ms, tasks: {nap: {builtin: sleep}, fail: {builtin: fail}, echo: {builtin: echo}}}", HTTP: true,
		Env: []string{"TZ=UTC", "MAGNE_CONTROL_STUCK_AFTER=200ms", "MAGNE_CONTROL_WEB_LISTEN=" + web, "MAGNE_CONTROL_READ_TOKEN=" + pageToken},
	}
	a := instance.Start(t, setup)
	v := visit{browser.Start(t), t, a, instance.Dial(t, "amqp://guest:guest@"+a.Listen+"/")}
	ui := v.openUI()
	v.Sees("The pool mail is healthy", "Idle. Nothing to do.")

	v.hangingPool()
	v.deadLetters()
	v.delayedJobs()
	v.commands()

	a.Stop()
	v.glance()
	v.Sees("No answer since", "Workers on this instance", "Mailbox")
	v.wants(`document.querySelector("main button").disabled`, "true")
	a.Again(t, setup)
	a.Healthy()
	v.glance()
	v.Sees("Live,", "1 of 1 is up")
	v.wants(`document.querySelector("main button").disabled`, "false")

	v.onAPhone(web)
	v.Open(strings.TrimSpace(ui.Stdout.String()))
	v.search()
	ui.Stop()
}

// search finds a dead letter by its id, and follows the link to it.
func (v visit) search() {
	const id = "order 17&18"
	v.app.Look(0, "publish", "--id", id, "fail", "no such order", "discard")
	testenv.Eventually(v.t, "the job is a dead letter", func() (bool, any) {
		shown := instance.Command(v.t, nil, "dlq", "show", "mail", id, "--socket", v.app.Socket)
		return shown.Code == 0, shown
	})
	v.Click("Jobs")
	v.Sees("This instance has no job store")
	v.Eval(`document.querySelector("[type=search]").focus()`)
	v.Press(id + browser.Enter)
	v.Sees("Dead letter, as of", "finished jobs cannot be found")
	v.Eval(`document.querySelector(".matches a").click()`)
	v.Sees("Id "+id, "no such order")
}

// glance simulates a return to the tab, which refreshes it immediately.
func (v visit) glance() { v.Eval(`document.dispatchEvent(new Event("visibilitychange"))`) }

func (v visit) wants(expression, want string) {
	v.t.Helper()
	if got := v.Eval(expression); got != want {
		v.t.Errorf("%s: got %q, want %q", expression, got, want)
	}
}

// does clicks a button, confirms with answer, and waits for the texts of the outcome.
func (v visit) does(button, answer string, outcome ...string) {
	v.t.Helper()
	v.Click(button)
	v.Click(answer)
	v.Sees(outcome...)
}

func (v visit) sends(id, task, args string) {
	v.queues.Publish("mail", amqp091.Publishing{MessageId: id, DeliveryMode: amqp091.Persistent, Body: fmt.Appendf(nil, `{"task":%q,"args":[%s]}`, task, args)})
}

func (v visit) hangingPool() {
	v.sends(markup, "nap", "600")
	v.app.UntilNode("mail/1", "it naps", func(n *supervisor.Node) bool { return instance.Number(n.Running) == 1 })
	v.sends("behind", "echo", "")
	const says = "Stuck. Nothing has finished for"
	v.app.Ready(503, `"condition":"stuck","sentence":"Nothing has finished for`)
	instance.Contains(v.t, v.app.Look(1, "status"), "mail: "+says)
	instance.Contains(v.t, v.app.Look(1, "why", "mail"), "mail: "+says)
	v.Sees("One pool is stuck: mail", says, "Pool mail: jobs hanging.", "magne-actors cancel ID")
	v.Click("See the pool")
	v.does("Cancel job", "Cancel the job", "The job was told to stop.")
	v.app.Settled("mail", 2)
	v.app.Look(0, "status")
}

func (v visit) deadLetters() {
	fail := func(i int) { v.sends(fmt.Sprint("letter-", i), "fail", `"no such country","discard"`) }
	for i := range 6 {
		fail(i)
	}
	v.sends("odd-1", markup, "")
	v.sends("odd-2", markup, "")
	v.app.Settled("mail", 10)
	v.does("Pause", "Pause the pool", "Paused. By an operator, since")
	v.Click("Dead letters")
	v.Sees("9 dead letters", "6 times in fail of mail", "Message 1 of 6", `"no such country"`)

	v.does("Save to a file", "Save 6 dead letters", "Saved as")
	testenv.Eventually(v.t, "the file has six letters", func() (bool, any) {
		files, _ := filepath.Glob(filepath.Join(v.Downloads, "*.jsonl"))
		text, err := os.ReadFile(strings.Join(files, ""))
		return strings.Count(string(text), "body_base64") == 6, err
	})

	v.Click("Next")
	v.Sees("Message 2 of 6")
	v.wants("document.activeElement.innerText", "Next")
	id := v.Eval(`document.querySelector("#letter code").innerText`)
	v.does("Replay this one", "Replay this job", "Replayed 1 dead letter.")
	if got := v.queues.Take("mail", 1)[0].MessageId; got != id {
		v.t.Errorf("replayed %s, want %s", got, id)
	}
	v.Click("Replay all 5")
	v.Sees("Replay 5 jobs into mail?", "mail is paused on this instance")
	v.Click("Replay one first")
	v.does("Replay all 4", "Replay 4 jobs", "Replayed 4 dead letters.", "2 times in "+markup)
	v.queues.Take("mail", 5)
	v.wants(`document.querySelectorAll("main img, main script").length`, "0")

	// The keyboard works. A dead letter that arrives while the confirmation is open is not deleted.
	v.Click("Delete all 2")
	v.Press(browser.Enter + browser.Escape)
	v.wants("document.activeElement.innerText", "Delete all 2")
	v.Press(browser.Enter)
	v.app.Look(0, "resume", "mail")
	v.sends("odd-3", markup, "")
	v.queues.Holds(instance.Dead("mail"), 4)
	v.Press(browser.Tab + browser.Enter)
	v.Sees("Deleted 2 dead letters.")
	v.app.Look(0, "dlq", "show", "mail", "odd-3")
}

func (v visit) delayedJobs() {
	day := time.Now().UTC().AddDate(0, 0, 3).Format(time.DateOnly)
	v.app.PublishTo("mail", 3, "echo", "soon", "--at", day+"T08:00Z")
	v.app.PublishTo("mail", 1, "echo", "later", "--at", day+"T09:00Z")
	v.Click("Delayed")
	v.Sees("4 delayed jobs", "4 jobs sent for later. The next is due at 08:00", `"soon"`)
	v.Click("Change time")
	for _, try := range [][2]string{{"2001-01-01", "That time is in the past"}, {day, "Rescheduled 3 jobs sent for later."}} {
		v.Eval(`document.querySelector("[name=at]").value = "` + try[0] + `T10:00"`)
		v.Click("Reschedule 3 jobs")
		v.Sees(try[1])
	}
	v.does("Delete", "Delete 1 job sent for later", "Deleted 1 job sent for later.", "The next is due at 10:00")
	v.does("Start all 3 now", "Start 3 jobs", "No delayed jobs")
	v.app.Settled("mail", 14)
}

func (v visit) commands() {
	v.app.Look(0, "pause", "mail")
	v.Click("Pools")
	v.Sees("One pool is paused: mail", "Last error: ")
	v.Click("mail")
	v.does("Resume", "Resume the pool", "The pool is resumed.")
	v.Click("Change workers")
	v.Press(browser.Tab + "3" + browser.Enter)
	v.Sees("mail/3")
	v.does("Restart workers", "Restart them", "Its workers have started.", "ended.")
}

// onAPhone signs in with the read-only token, on a narrow screen.
func (v visit) onAPhone(address string) {
	v.Screen(360, 700, "dark")
	v.Open("http://" + address + "/ui/dead")
	v.Eval(`document.querySelector("[name=token]").focus()`)
	v.Press(pageToken + browser.Enter)
	v.Sees("2 dead letters", "You have read-only access.")
	v.Click("1\n")
	v.Sees("All dead letters", "Body")
	v.wants(`/By error|Replay|Delete/.test(document.body.innerText)`, "false")
	v.wants("document.documentElement.scrollWidth", "360")
	v.Click("Sign out")
	v.Sees("Sign in to see")
}
