package doctest

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Someone who searches the manual for the usual term finds a heading on the page about it.
func TestSearchTerms(t *testing.T) {
	for page, terms := range map[string][]string{
		"tutorial.md":        {"tutorial"},
		"install.md":         {"pip", "npm", "Docker"},
		"concepts.md":        {"at-least-once", "concurrency", "glossary"},
		"troubleshooting.md": {"troubleshoot"},
		"publishing.md":      {"enqueue", "RPC"},
		"workers.md":         {"timeout", "poison message", "logging", "debugger", "HTTP"},
		"events.md":          {"event", "supervisord"},
		"python.md":          {"FastAPI", "Django", "pytest"},
		"node.md":            {"TypeScript", "bundling", "NestJS", "Prisma", "Drizzle"},
		"retries.md":         {"retries", "exponential backoff"},
		"dead-letters.md":    {"dead-letter queue", "DLQ", "replay"},
		"delays.md":          {"delayed job"},
		"schedules.md":       {"periodic", "cron"},
		"throttles.md":       {"rate limit", "priorities", "fair"},
		"chains.md":          {"workflow"},
		"idempotency.md":     {"idempotency", "deduplication"},
		"operations.md":      {"graceful shutdown", "backpressure", "monitoring", "logging"},
		"liveness.md":        {"health check", "readiness"},
		"page.md":            {"web UI"},
		"metrics.md":         {"Prometheus", "alert"},
		"deploy.md":          {"scaling"},
		"fleet.md":           {"leader election"},
		"rabbitmq.md":        {"TLS"},
	} {
		all := strings.ToLower(strings.Join(headings(read(t, "docs/"+page)), "\n"))
		for _, term := range terms {
			if !strings.Contains(all, strings.ToLower(term)) {
				t.Errorf("docs/%s: no title or heading contains %q", page, term)
			}
		}
	}
}

// headings leaves out the comments in fenced blocks, which also begin with #.
func headings(markdown string) []string {
	prose := regexp.MustCompile("(?ms)^```.*?^```").ReplaceAllString(markdown, "")
	return regexp.MustCompile(`(?m)^#+ .*$`).FindAllString(prose, -1)
}

const indexPage = "docs/README.md"

func TestIndexListsEveryPage(t *testing.T) {
	index := read(t, indexPage)
	for _, page := range documents(t) {
		name, inDocs := strings.CutPrefix(page, "docs/")
		if inDocs && page != indexPage && !strings.Contains(index, "]("+name+")") {
			t.Errorf("the index in %s lacks %s", indexPage, page)
		}
	}
}

// A link from the index does not count, because the index links to every page.
func TestEveryReferenceAndInternalsPageIsLinked(t *testing.T) {
	linked := map[string]bool{}
	for _, doc := range documents(t) {
		if doc == indexPage {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(read(t, doc), -1) {
			path, _, _ := strings.Cut(m[1], "#")
			linked[filepath.Join(filepath.Dir(doc), path)] = true
		}
	}
	for _, page := range documents(t) {
		if filepath.Dir(filepath.Dir(page)) == "docs" && !linked[page] {
			t.Errorf("no page other than the index links to %s", page)
		}
	}
}

// TestTestsNamedInDocumentsExist checks the names in that list.
func TestEveryGuideWithGuaranteesIsInTheListOfTheirTests(t *testing.T) {
	_, list, _ := strings.Cut(read(t, "test/README.md"), "\n## Guarantees and their tests\n")
	for _, page := range documents(t) {
		if anchors(read(t, page))["what-is-guaranteed"] && !strings.Contains(list, page+"#what-is-guaranteed") {
			t.Errorf("test/README.md lists no tests for the guarantees in %s", page)
		}
	}
}

func TestEveryWarningHasAFix(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/reference/health.md"), "\n## Warnings\n")
	rows := table(section)
	if len(rows) < 20 {
		t.Fatalf("docs/reference/health.md: got %d rows of warnings, want at least 20", len(rows))
	}
	for _, row := range rows {
		if len(row) != 3 || slices.Contains(row, "") {
			t.Errorf("docs/reference/health.md: got the row %q, want a kind, when it is raised, and a fix", row)
		}
	}
}

// Each figure in the README is in the same row and column of the generated table.
func TestHeadlineFigures(t *testing.T) {
	measured := figures(t, "docs/benchmarks.md", "Results")
	for cell, got := range figures(t, "README.md", "Performance") {
		if want := measured[cell]; got != want {
			t.Errorf("README.md, %q: got %s, want %q as in docs/benchmarks.md", cell, got, want)
		}
	}
}

// figures returns the cells of the first table below a heading, by the titles of row and column.
func figures(t *testing.T, page, heading string) map[[2]string]string {
	t.Helper()
	_, section, _ := strings.Cut(read(t, page), "\n## "+heading+"\n")
	rows := table(section)
	if len(rows) < 3 {
		t.Fatalf("%s has no table below %q", page, heading)
	}
	cells := map[[2]string]string{}
	for _, row := range rows[2:] {
		for i := 1; i < len(row); i++ {
			cells[[2]string{row[0], rows[0][i]}] = row[i]
		}
	}
	return cells
}

// table returns the cells of the first table in a text.
func table(markdown string) (rows [][]string) {
	for line := range strings.Lines(regexp.MustCompile(`(?m)(^\|.*\n)+`).FindString(markdown)) {
		cells := strings.Split(line, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		rows = append(rows, cells[1:len(cells)-1])
	}
	return rows
}
