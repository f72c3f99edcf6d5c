package browser_test

import (
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/browser"
)

// A test opens a question, and leaves it by keyboard.
func Example() {
	_ = func(t *testing.T, url string) {
		b := browser.Start(t)
		b.Open(url)
		b.Click("Delete all 3")
		b.Sees("Delete 3 dead letters of mail?")
		b.Press(browser.Escape)
	}
}
