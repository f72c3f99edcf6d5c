// Package sendqueue hands messages to a broker that may be away, and says of each what has
// become of it.
//
//	out := outbox.New(outbox.Options{Window: 1000, Backoff: backoff})
//	over := out.Use(session) // and the next session, when that is dead
//	...
//	err := out.Put(ctx, outbox.Batch{Publications: messages, Done: func(a outbox.Answer) { ... }})
//	...
//	late := out.Close(ctx)
//	err = session.Close(ctx)
//
// [Outbox.Put] takes one publication, or several that belong together, such as the copies
// that must be with the broker before a delivery is acked: they are answered once, when
// the last of them is confirmed or in the spool, or with an error.
//
// Sessions are given to it, and belong to whoever dials them. What is unanswered when one
// is lost is published again on the next one, in its order and with the same message-id,
// and what was refused after a wait. With [Options].Once each has one try: for those who
// have a better answer to a refusal.
//
// What the broker does not take goes into the spool, if there is one. The broker may have
// it all the same, if it was sent before an alarm: then the spool's copy is held back
// until the broker has confirmed the other one, or cannot any more. It is held back, too,
// until [Answer].Release has said what became of the original.
//
// # Inside
//
// One goroutine owns all publications. What it decides is a pure function of what has
// happened and when (book.go, link.go). It never blocks: a second goroutine hands the
// publications to the session, which blocks when its window is full or the broker has
// stopped reading, and is interrupted when the context of a publication ends. To test code
// that uses an Outbox, give it a session of internal/test/fakebroker.
package sendqueue
