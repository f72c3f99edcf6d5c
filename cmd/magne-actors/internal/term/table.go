package term

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// Table formats rows of text in aligned columns.
type Table struct {
	text    strings.Builder
	columns *tabwriter.Writer
}

// NewTable returns an empty table. names, if given, become the header row.
func NewTable(names ...any) *Table {
	t := &Table{}
	t.columns = tabwriter.NewWriter(&t.text, 0, 0, 2, ' ', 0)
	if len(names) > 0 {
		t.Row(names...)
	}
	return t
}

// Row adds a row.
func (t *Table) Row(cells ...any) {
	fmt.Fprintf(t.columns, strings.Repeat("%v\t", len(cells)-1)+"%v\n", cells...)
}

// String returns the formatted table.
func (t *Table) String() string {
	_ = t.columns.Flush() // writing to a strings.Builder cannot fail
	return t.text.String()
}
