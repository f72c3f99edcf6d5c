package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/supervisor"
)

// TestRunWatch changes the configuration as an editor does and as Kubernetes does for a ConfigMap.
func TestRunWatch(t *testing.T) {
	t.Parallel()
	for name, worker := range map[string]string{"processes: 1": "p/%d", "processes: 2": "p/%d@2"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := instance.Start(t, instance.Setup{Top: name, Pools: "p: {workers: 1, tasks: {hello: {builtin: echo}}}", Args: []string{"--watch"}})
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			original, err := os.ReadFile(a.Config)
			must(err)
			swap := func(version, workers string) {
				in := func(names ...string) string { return filepath.Join(append([]string{a.Dir}, names...)...) }
				must(os.Mkdir(in(version), 0o700))
				must(os.WriteFile(in(version, "magne.yaml"), []byte(strings.Replace(string(original), "workers: 1", workers, 1)), 0o600))
				must(os.Symlink(version, in("..data_tmp")))
				must(os.Rename(in("..data_tmp"), in("..data")))
			}
			has := func(workers int) {
				t.Helper()
				a.UntilNode(fmt.Sprintf(worker, workers), "the new worker is up", func(n *supervisor.Node) bool { return n.State == "up" })
			}

			a.Rewrite("workers: 1", "workers: 2")
			has(2)
			swap("..v1", "workers: 3")
			must(os.Remove(a.Config))
			must(os.Symlink("..data/magne.yaml", a.Config))
			has(3)
			swap("..v2", "wrokers: 4")
			a.Says("wrokers")
			has(3)
			swap("..v3", "workers: 4")
			has(4)
			a.Stop()
		})
	}
	refused := instance.Command(t, strings.NewReader("version: 1"), "run", "--watch", "-c", "-").Want(t, 2)
	instance.Contains(t, refused.Stderr, "--watch needs a file")
}
