package instancecmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// completeTimeout limits how long shell completion waits for the instance.
const completeTimeout = time.Second

// complete provides shell completion for a command's first argument. It offers the nodes, pools,
// workers or tasks of the running instance, depending on the placeholder in cmd.Use.
func (l *runner) complete(cmd *cobra.Command, args []string, _ string) (names []cobra.Completion, files cobra.ShellCompDirective) {
	files = cobra.ShellCompDirectiveNoFileComp
	words := strings.Fields(cmd.Use)
	client, err := l.instance()
	if err != nil || len(args) > 0 || len(words) < 2 {
		return nil, files
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completeTimeout)
	defer cancel()
	if words[1] == "ID" {
		tasks, _ := client.Tasks(ctx) // without an instance there is nothing to offer
		for _, t := range tasks {
			names = append(names, cobra.CompletionWithDesc(t.ID, t.Name))
		}
		return names, files
	}
	root, err := client.Tree(ctx)
	if err != nil {
		return nil, files
	}
	for _, n := range treequery.Flat(root) {
		if name, ok := named(n, strings.Trim(words[1], "[]")); ok {
			names = append(names, cobra.CompletionWithDesc(name, n.State))
		}
	}
	return names, files
}

// named returns the completion for n if it matches the placeholder wanted: NODE, POOL, WORKER, or
// several of them joined by |.
func named(n *supervisor.Node, wanted string) (string, bool) {
	for word := range strings.SplitSeq(wanted, "|") {
		switch pool, ok := strings.CutPrefix(n.ID, "pool:"); {
		case word == "NODE", word == "WORKER" && n.Kind == treenode.Slot:
			return n.ID, true
		case word == "POOL" && ok:
			return pool, true
		}
	}
	return "", false
}
