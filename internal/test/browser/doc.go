// Package browser lets a test use a page as a person does, in a headless Chromium.
//
//	b := browser.Start(t)
//	b.Open(url)
//	b.Click("Replay all 3")
//	b.Sees("Replay 3 tasks into mail?")
//
// It speaks the few verbs of WebDriver that this takes, to chromedriver: the libraries for
// Chromium's own protocol take longer to compile than these tests take to run. All that waits
// gives up after instance.Patience. The browser reaches 127.0.0.1 only and ends with the test,
// which fails if a script has thrown or the page has broken its Content-Security-Policy.
package browser
