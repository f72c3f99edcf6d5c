// Package page is what an instance shows to a browser: whether its pools do their work, its
// dead letters and its delayed tasks.
//
//	p := page.New(page.Options{Source: source, Desk: desk, Lengths: lengths})
//	go p.Run(ctx)
//	err := (&page.Gate{Address: address, Token: token}).Serve(ctx, p, log)
//
// A [Page] trusts whoever reaches it, as the control socket does on which it always is. A
// [Gate] stands before it on TCP: in the instance, or in the command ui.
//
// # Changing it
//
// Each view is a Go file that gathers what is shown, and a file of the same name in templates.
// The server writes all HTML, and html/template keeps text text. static/page.js knows no view:
// it fetches the open address again and patches what differs, opens questions, and posts
// forms. Nothing is built. scripts/screenshot.sh shows each view with made-up figures.
//
// # Blocking
//
// A GET reads snapshots, waits for the broker for a moment at most, and takes no message. Only
// a POST does, one at a time, and it is answered when it is done.
package page
