package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/warning"
)

// Judge runs all checks on the facts and returns the findings, the most severe first.
func Judge(f Facts) []Finding {
	var out findings
	out.addresses(&f)
	out.lint(&f)
	out.local(&f)
	out.store(&f)
	out.outboxes(&f)
	if f.Broker != nil {
		out.version(&f)
		out.transient(&f)
		out.deliveryLimits(&f)
		out.api(&f)
		out.blocked(&f)
		out.ownPolicies(&f)
		out.probed(&f)
		out.objects(&f)
		out.entries(&f)
		out.existing(&f)
		out.leftovers(&f)
		out.delayQueues(&f)
		out.rights(&f)
		out.policies(&f)
		out.timeouts(&f)
		out.confirms(&f)
	}
	for _, o := range f.Overruled {
		out.add(Warning, "overruled", o.Path, o.Do, "%s", o.What)
	}
	return out.sorted()
}

func (o *findings) addresses(f *Facts) {
	reached := 0
	for _, a := range f.Addresses {
		if a.Err == "" {
			reached++
		}
	}
	for _, a := range f.Addresses {
		switch {
		case a.Err == "":
			o.add(Info, "reachable", a.Path, "", "%s answers", a.Address)
		case a.Denied:
			o.add(Error, "login", a.Path, "check user, password and virtual host of the URL; on the broker, `rabbitmqctl list_permissions -p VHOST` lists the users that have access", "%s", a.Err)
		case reached > 0:
			o.add(Warning, "reachable", a.Path, "instances use the other addresses meanwhile; an address that does not respond delays a connection by 10 s when it is tried first, so remove it while it is unreachable", "%s", a.Err)
		default:
			o.add(Error, "reachable", a.Path, "check that the broker is running and that its address is correct", "%s", a.Err)
		}
	}
	if f.Remote && f.User == "guest" && !f.Embedded {
		o.add(Warning, "login", "broker.url", "create a user with the permissions that `magne-actors topology permissions` prints, and delete guest",
			"the user is guest, whose password everybody knows")
	}
}

func (o *findings) lint(f *Facts) {
	for _, w := range f.Lint {
		o.list = append(o.list, Finding{Severity: Warning, Check: "config", What: w.Message, Path: w.Path, Source: w.Source, Line: w.Line, Column: w.Column})
	}
	const crowd = 50_000 // a quorum queue keeps every unacknowledged delivery in memory
	sum := 0
	for _, p := range f.Pools {
		sum += p.High
	}
	if sum > crowd {
		o.add(Warning, "prefetch", "pools", "lower watermarks.high: a pool needs workers * slots, and little more",
			"the pools may hold %d unacknowledged deliveries; the broker keeps each of them in memory, and slows down above about %d across all consumers", sum, crowd)
	}
}

func (o *findings) local(f *Facts) {
	o.files(f.Files)
	o.control(f)
}

func (o *findings) files(f Files) {
	switch need, limit := f.Need, f.Limit; {
	case limit == 0:
		o.add(Unknown, "files", "", "`ulimit -Hn` shows it", "cannot determine the limit on open files; this configuration may need about %d", need)
	case need > limit:
		o.add(Error, "files", "", "raise it: LimitNOFILE= of the systemd unit, or `ulimit -Hn`", "this configuration may need about %d open files, but the limit per process is %d", need, limit)
	case need > limit*8/10:
		o.add(Warning, "files", "", "raise it: LimitNOFILE= of the systemd unit, or `ulimit -Hn`", "this configuration may need about %d open files, close to the limit of %d per process", need, limit)
	default:
		o.add(Info, "files", "", "", "about %d open files may be needed, and the limit is %d", need, limit)
	}
}

func (o *findings) control(f *Facts) {
	switch c := &f.Control; {
	case c.Answers:
		o.add(Info, "control", "control.socket", "", "an instance (%s) answers at %s", c.Version, c.Socket)
		for _, w := range c.Warnings {
			if w.Kind == warning.MessagesUnreadable { // no other check can see that
				o.add(Error, "disk", "", w.Remedy, "%s", w.Cause)
			}
		}
	case c.Err != "":
		o.add(Error, "control", "control.socket", "`run` would not start: choose another path, or change the owner or mode of its directory", "%s", c.Err)
	case c.Mode&0o077 != 0:
		o.add(Warning, "control", "control.socket", "chmod 600: anyone who can write to the socket can stop the instance", "%s has the mode %#o", c.Socket, c.Mode.Perm())
	}
}

// version reports the broker's version and any known differences in that release's behaviour.
func (o *findings) version(f *Facts) {
	b := f.Broker
	o.add(Info, "version", "", "", "%s %s", b.Product, b.Version)
	if b.Product != "RabbitMQ" {
		return
	}
	if b.Version == "4.2.6" || b.Version == "4.3.0" {
		o.add(Info, "version", "", "", "RabbitMQ %s requires the configure permission for a passive declaration: a worker without it cannot check its dead-letter queue, and continues with a warning", b.Version)
	}
	if b.atLeast(4, 3) {
		o.add(Info, "delayed_retry", "", "", "RabbitMQ 4.3 and later can delay messages that are returned to a quorum queue; retries still use the delay queues, see docs/internals/retries.md#decisions")
	}
}

// atLeast reports whether the broker is RabbitMQ major.minor or later.
func (b *Broker) atLeast(major, minor int) bool {
	hasMajor, hasMinor := release(b.Version)
	return b.Product == "RabbitMQ" && (hasMajor > major || hasMajor == major && hasMinor >= minor)
}

// release parses the major and minor number of a version. A number that cannot be parsed is 0.
func release(version string) (major, minor int) {
	parts := strings.SplitN(version, ".", 3)
	if len(parts) > 1 {
		major, _ = strconv.Atoi(parts[0])
		minor, _ = strconv.Atoi(parts[1])
	}
	return major, minor
}

// api reports problems of the cluster's nodes and clock, and failed requests to the management API.
func (o *findings) api(f *Facts) {
	if f.Broker.Product != "RabbitMQ" {
		return
	}
	if f.API == nil {
		o.add(Unknown, "management", "broker.management", "set broker.management or --management http://user:password@host:15672/, with a user that has the monitoring tag",
			"alarms, policies, bindings and the broker's clock were not checked, because that needs the management API")
		return
	}
	for _, err := range f.API.Errs {
		o.add(Unknown, "management", "broker.management", "check that the rabbitmq_management plugin is enabled, the address is correct, and the user has the monitoring tag", "not checked: %s", err)
	}
	for _, n := range f.API.Nodes {
		switch {
		case !n.Running:
			o.add(Warning, "cluster", "", "start it: quorum queues need more than half of their members", "node %s is down", n.Name)
		case n.MemoryAlarm || n.DiskAlarm:
			what := map[bool]string{true: "memory", false: "disk"}[n.MemoryAlarm]
			o.add(Error, "alarm", "", alarmRemedy+". The management API shows the end of an alarm some seconds late", "node %s has a %s alarm and blocks all publishers", n.Name, what)
		}
		if len(n.Partitions) > 0 {
			o.add(Error, "cluster", "", "restart the nodes on the smaller side of the partition", "node %s does not see %s: the cluster is partitioned", n.Name, strings.Join(n.Partitions, ", "))
		}
		if n.FilesLimit > 0 && n.Files > n.FilesLimit*8/10 {
			o.add(Warning, "cluster", "", "raise its LimitNOFILE", "node %s has %d of %d files open", n.Name, n.Files, n.FilesLimit)
		}
	}
	o.clock(f.API)
}

// blocked reports that the broker blocks publishers, unless the management API has already shown the
// alarm.
func (o *findings) blocked(f *Facts) {
	if f.Blocked != "" && !slices.ContainsFunc(o.list, func(l Finding) bool { return l.Check == "alarm" }) {
		o.add(Error, "alarm", "", alarmRemedy, "the broker blocks all publishers: %s", f.Blocked)
	}
}

const alarmRemedy = "free memory or disk space, or adjust vm_memory_high_watermark or disk_free_limit; until then jobs are consumed, but retries and dead letters cannot be published"

func (o *findings) clock(a *API) {
	const bearable = 2 * time.Second
	if a.Overview == nil || a.Overview.Clock.IsZero() {
		return
	}
	if a.Skew.Abs() > bearable+a.SkewMargin {
		o.add(Warning, "clock", "", "synchronize both (timedatectl, chrony): times of delayed messages and of dead letters are compared between machines",
			"the broker's clock is %s", describeSkew(a.Skew))
		return
	}
	o.add(Info, "clock", "", "", "the clocks of the broker and of this machine agree to within %v", (bearable + a.SkewMargin).Round(time.Second))
}

func describeSkew(ahead time.Duration) string {
	amount := ahead.Abs().Round(time.Second).String()
	if ahead > 0 {
		return amount + " ahead of this machine's"
	}
	return amount + " behind this machine's"
}

// rights reports the permissions that the broker user lacks.
func (o *findings) rights(f *Facts) {
	unclear := 0
	for _, r := range f.Rights {
		switch r.Grant {
		case amqp.Granted:
		case amqp.Refused:
			o.add(Error, "permission", r.Path, fmt.Sprintf("give the user a %s pattern that matches %q: `magne-actors topology permissions` prints the commands", r.Permission, r.Resource()),
				"%s, needed to %s: %s", r.Right.String(), r.For, r.Words)
		default:
			unclear++
		}
	}
	if unclear > 0 && !f.Embedded {
		o.add(Unknown, "permission", "", "", "%d permissions could not be checked", unclear)
	}
}
