package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/magne-actors/magne-actors/internal/test/instance"
)

// followLink opens a sign-in link over a real connection, whose owner is this user, and checks the status.
func followLink(t *testing.T, h http.Handler, token string, want int) {
	t.Helper()
	server := httptest.NewServer(h)
	defer server.Close()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+root+"sign-in?token="+token, http.NoBody)
	response, err := server.Client().Transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != want {
		t.Errorf("%q: got status %d, want %d", token, response.StatusCode, want)
	}
}

func TestTicketWorksOnce(t *testing.T) {
	g := &Gate{Token: "printed", ticket: newTicket()}
	h := g.Before(http.NotFoundHandler())
	followLink(t, h, "guess", http.StatusUnauthorized)
	followLink(t, h, g.ticket.text, http.StatusSeeOther)
	followLink(t, h, g.ticket.text, http.StatusUnauthorized)
	followLink(t, h, "printed", http.StatusSeeOther)
	followLink(t, h, "printed", http.StatusSeeOther)
}

func TestTicketExpires(t *testing.T) {
	g := &Gate{Token: "printed", ticket: newTicket()}
	g.ticket.until = g.ticket.until.Add(-2 * time.Minute) // as the sign-in page and the manual say
	h := g.Before(http.NotFoundHandler())
	followLink(t, h, g.ticket.text, http.StatusUnauthorized)
	followLink(t, h, "printed", http.StatusSeeOther)
}

// The requests of ask have no connection, so their owner is unknown.
func TestUnknownUserIsSentToThePrintedLinkAndLeavesTheTicketValid(t *testing.T) {
	g := &Gate{Token: "printed", ticket: newTicket()}
	h := g.Before(http.NotFoundHandler())
	w := ask(h, "GET sign-in?token="+g.ticket.text)
	if cookie := w.Header().Get("Set-Cookie"); w.Code != http.StatusUnauthorized || cookie != "" {
		t.Errorf("got status %d and the cookie %q, want 401 and none", w.Code, cookie)
	}
	instance.Contains(t, w.Body.String(), "Copy the address that", "sudo")
	if got := ask(h, "GET sign-in?token=printed").Code; got != http.StatusSeeOther {
		t.Errorf("the printed link: got status %d, want 303", got)
	}
	followLink(t, h, g.ticket.text, http.StatusSeeOther)
}
