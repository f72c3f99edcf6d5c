package e2e_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// TestDoctorDeliveryLimits: doctor names the quorum queues that can drop a message, before and
// after they exist, and the command that it prints repairs them in their virtual host.
func TestDoctorDeliveryLimits(t *testing.T) {
	t.Parallel()
	testenv.Require4(t)
	node := testenv.Private(t, testenv.Options{Management: true, Config: "default_queue_type = quorum"})
	_, address := vhost(t, node)
	a := instance.Setup{URL: address, Pools: `
own: {tasks: {a: {builtin: echo}}}
typed: {codec: celery, queue_arguments: {x-queue-type: quorum}, tasks: {b: {builtin: echo}}}
untyped: {codec: celery, tasks: {c: {builtin: echo}}}
video: {codec: dramatiq, tasks: {d: {builtin: echo}}}
`, Top: "fleet: {name: a}"}.Write(t)
	// warned wants no error, and warnings about the limits of exactly these queues.
	warned := func(args []string, want ...string) (advice []string) {
		t.Helper()
		d := instance.Decode[diagnosis](t, instance.Command(t, nil, append([]string{"doctor", "-c", a.Config, "-o", "json"}, args...)...).Want(t, 0).Stdout)
		var got []string
		for _, f := range d.Findings {
			if f.Check == "delivery_limit" && f.Severity == "warning" {
				got, advice = append(got, strings.Fields(f.What)[1]), append(advice, f.Do)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("doctor %v: got warnings about %v, want %v: %+v", args, got, want, d.Findings)
		}
		return advice
	}
	management := []string{"--management", node.Management}
	warned(nil, "typed")
	warned(management, "typed", "untyped", "video.XQ")
	instance.Command(t, nil, "topology", "apply", "--delays=false", "-c", a.Config).Want(t, 0)
	warned(management, "typed", "untyped", "video.XQ")
	for _, command := range warned(nil, "typed", "untyped", "video.XQ") {
		words, err := exec.Command("sh", "-c", `rabbitmqctl() { printf '%s\n' "$@"; }; `+command).Output()
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if out, err := node.Ctl(t.Context(), strings.Split(strings.TrimSpace(string(words)), "\n")...); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	warned(management)
}
