package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/program/restart"
	"github.com/magne-actors/magne-actors/internal/program/treequery"
	"github.com/magne-actors/magne-actors/supervisor"
)

// This file has the actions on the pools of this instance.

// errContinues is the cause of a command's timeout. A command that has not begun by then returns another error.
var errContinues = errors.New("the action has not finished after a minute; it continues in the background")

// command sends an operator command to the instance.
func (p *Page) command(_ http.ResponseWriter, r *http.Request) (string, error) {
	o := control.Command{Verb: r.PostFormValue("verb"), On: r.PostFormValue("on")}
	o.Workers, _ = strconv.Atoi(r.PostFormValue("workers"))
	switch {
	case !slices.Contains([]string{"pause", "resume", "scale", "restart", "cancel"}, o.Verb) || o.On == "":
		return "", errors.New("the web UI has no such action")
	case o.Verb == "scale" && o.Workers < 1:
		return "", errors.New("a pool needs at least one worker; to stop it, pause it")
	case o.Verb == "restart":
		return p.restartWorkers(detached(r), o.On)
	}
	ctx, cancel := context.WithTimeoutCause(detached(r), commandTimeout, errContinues)
	defer cancel()
	switch _, err := p.o.Source.Operator.Do(ctx, o); {
	case o.Verb == "cancel" && errors.Is(err, supervisor.ErrNotFound):
		return "", errors.New("this job is no longer running")
	case errors.Is(err, errContinues):
		return "", errContinues
	case err != nil:
		return "", errors.New(strings.TrimPrefix(err.Error(), "actors: "))
	case o.Verb == "scale":
		text, warning := treequery.Scaled(p.o.Source.Tree(), o.On, o.Workers)
		if warning != "" {
			text += ", but " + warning
		}
		return "The pool " + text + ".", nil
	}
	return map[string]string{
		"pause":  "The pool is paused until you resume it or the instance restarts.",
		"resume": "The pool is resumed.",
		"cancel": "The job was told to stop.",
	}[o.Verb], nil
}

// restartWorkers does what `worker restart POOL` does. A pool without processes is restarted as a whole.
func (p *Page) restartWorkers(ctx context.Context, pool string) (string, error) {
	root := p.o.Source.Tree()
	nodes, _ := restart.OfPool(root, pool)
	if len(nodes) == 0 {
		nodes = treequery.FindAll(root, "pool:"+pool)
		if slices.ContainsFunc(nodes, restart.HasOneshot) {
			return "Nothing was restarted: " + restart.OneshotNote + ".", nil
		}
	}
	if len(nodes) == 0 {
		return "", fmt.Errorf("there is no pool %s; a reload may have removed it", display.Printable(pool))
	}
	if _, _, err := restart.Replace(ctx, ownInstance{p.o.Source}, nodes, restart.Progress{}); err != nil {
		return "", fmt.Errorf("the restart has failed: %w", err)
	}
	return display.Capital(restart.Outcome(nodes)) + ".", nil
}

// ownInstance implements restart.Instance for the instance that serves the web UI.
type ownInstance struct{ source control.Source }

func (in ownInstance) Tree(context.Context) (*supervisor.Node, error) { return in.source.Tree(), nil }

func (in ownInstance) Do(ctx context.Context, c control.Command) (control.Result, error) {
	return in.source.Operator.Do(ctx, c)
}
