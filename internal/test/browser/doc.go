// Package browser lets a test operate a web page in a headless Chromium.
//
//	b := browser.Start(t)
//	b.Open(url)
//	b.Click("Replay all 3")
//	b.Sees("Replay 3 tasks into mail?")
//
// It sends the few WebDriver commands that it needs directly to chromedriver, because the Go
// libraries for Chromium's DevTools protocol take longer to compile than these tests take to run.
// Every wait times out after testenv.Timeout. The browser can reach only 127.0.0.1 and is closed
// when the test ends. The test fails if a script threw an exception or the page violated its
// Content-Security-Policy.
package browser
