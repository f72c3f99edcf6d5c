package faults

import (
	"fmt"
	"io"
	"strings"
)

const pageHead = `<!-- Made by ` + "`make chaos-docs`" + ` from the last run. Do not edit. -->
# Faults

What happens to your tasks when the broker, the network, a permission or a queue fails. ` + "`make chaos`" + ` repeats it: for each fault it starts ` + "`magne-actors run`" + ` under a steady load of numbered, confirmed messages, some of whose tasks fail, and follows each delivery on the wire.

* **recovered**: from the moment when another client can consume again to the first delivery. 0.00 s is a delivery before that. The limit is 2 s; 3 s where an attempt to connect may just have failed, and up to 6 s where the peer vanished without a word (the heartbeat is 2 s here).
* **/readyz**: when it failed; - where the pool went on consuming.
* A message is **lost** when the broker had confirmed it and it was neither run nor became a dead letter. What a fault itself deletes does not count. A task may **run again** when the connection is lost under it.

` + "`make soak N=1000000`" + ` has random faults happen for as long as you like, keeps the same books, and goes on where it was stopped.

`

// Page writes reports as test/faults/README.md.
func Page(w io.Writer, reports ...Report) error {
	var b strings.Builder
	b.WriteString(pageHead)
	for _, rep := range reports {
		rep.section(&b)
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// section writes the table of one report and what belongs to it.
func (rep Report) section(b *strings.Builder) {
	fmt.Fprintf(b, "## %s%s\n\n", strings.ToUpper(rep.Broker[:1]), rep.Broker[1:])
	fmt.Fprintf(b, "Run of %s, %s, seed %d; load average of the machine meanwhile %s.\n\n", rep.Began.Format("2006-01-02"), rep.Machine, rep.Seed, rep.Load)
	b.WriteString("| fault | what happens | recovered | /readyz | |\n|---|---|---|---|---|\n")
	var lost, twice, again, confirmed int
	for i := range rep.Rows {
		row := &rep.Rows[i]
		fmt.Fprintf(b, "| `%s` | %s | %s | %s | %s |\n", row.Fault, row.Title, cell(row.Recovery), cell(row.ReadyzFailed), verdict(row))
		lost, twice = lost+row.Lost, twice+row.Wire.Twice+row.Wire.Foreign
		again, confirmed = again+row.Duplicates, confirmed+row.Confirmed
	}
	fmt.Fprintf(b, "\nOf %d confirmed messages %d were lost, %d deliveries were settled twice or on another channel than theirs, and %d tasks ran again.\n\n", confirmed, lost, twice, again)
	rep.failures(b)
}

// failures says what does not hold.
func (rep Report) failures(b *strings.Builder) {
	if len(rep.Failed()) == 0 {
		return
	}
	b.WriteString("What does not hold:\n\n")
	for i := range rep.Rows {
		for _, problem := range rep.Rows[i].Problems {
			fmt.Fprintf(b, "* `%s`: %s\n", rep.Rows[i].Fault, quote(problem))
		}
	}
	b.WriteString("\n")
}

func verdict(row *Row) string {
	if row.Pass() {
		return "holds"
	}
	return "**fails**"
}

func cell(v *float64) string {
	if v == nil {
		return "-"
	}
	return fmt.Sprintf("%.2f s", *v)
}

// maxQuote is how much of a text a list takes.
const maxQuote = 400

// quote makes a text one line of Markdown in which nothing has a meaning.
func quote(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if len(text) > maxQuote {
		text = strings.ToValidUTF8(text[:maxQuote], "") + "..."
	}
	return strings.NewReplacer("|", `\|`, "<", "&lt;", "*", `\*`, "_", `\_`).Replace(text)
}
