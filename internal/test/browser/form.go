package browser

import (
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

var (
	forms        = regexp.MustCompile(`(?s)<form .*?</form>`)
	hiddenFields = regexp.MustCompile(`type="hidden" name="(\w+)"(?: value="([^"]*)")?`)
)

// Form returns the encoded hidden fields of the first form in page that contains all the texts. It serves tests that
// post a form without a browser.
func Form(t testing.TB, page string, texts ...string) string {
	t.Helper()
	for _, form := range forms.FindAllString(page, -1) {
		if !containsAll(form, texts) {
			continue
		}
		fields := url.Values{}
		for _, field := range hiddenFields.FindAllStringSubmatch(form, -1) {
			fields.Add(field[1], html.UnescapeString(field[2]))
		}
		return fields.Encode()
	}
	t.Fatalf("got no form with %q in: %s", texts, page)
	return ""
}

func containsAll(form string, texts []string) bool {
	for _, text := range texts {
		if !strings.Contains(form, text) {
			return false
		}
	}
	return true
}
