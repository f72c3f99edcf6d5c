package treequery

import (
	"path"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/internal/program/control"
	"github.com/magne-actors/magne-actors/internal/treenode"
	"github.com/magne-actors/magne-actors/supervisor"
)

// Children returns the children of n in display order. Below the root, the pools come first and then
// the broker.
func Children(n *supervisor.Node) []*supervisor.Node {
	if n.Kind != treenode.Root {
		return n.Children
	}
	all := slices.Clone(n.Children)
	slices.SortStableFunc(all, func(a, b *supervisor.Node) int { return place(a) - place(b) })
	return all
}

func place(n *supervisor.Node) int {
	switch n.ID {
	case "pools":
		return 0
	case "broker":
		return 1
	}
	return 2
}

// Flat returns root and its descendants in display order.
func Flat(root *supervisor.Node) []*supervisor.Node {
	if root == nil {
		return nil
	}
	all := []*supervisor.Node{root}
	for _, c := range Children(root) {
		all = append(all, Flat(c)...)
	}
	return all
}

// Slots returns the own and shared processes of a pool in all replicas. It returns nil if there is no
// such process pool.
func Slots(root *supervisor.Node, pool string) (slots []*supervisor.Node) {
	for _, p := range Flat(root) {
		if base, _ := control.CutReplica(p.ID); p.Kind != treenode.Pool || p.ID != "pool:"+pool && base != "pool:"+pool {
			continue
		}
		for _, n := range Flat(p) {
			if n.Kind == treenode.Slot {
				slots = append(slots, n)
			} else if group := sharedBy(root, n); group != nil && !slices.ContainsFunc(group.Children, func(c *supervisor.Node) bool { return slices.Contains(slots, c) }) {
				slots = append(slots, group.Children...)
			}
		}
	}
	return slots
}

// InOrderOfReplacement moves the workers that stop first and are not up to the front. If the program still does not
// start, that shows before a running worker is stopped.
func InOrderOfReplacement(workers []*supervisor.Node) []*supervisor.Node {
	var down, others []*supervisor.Node
	for _, n := range workers {
		if n.StopsFirst && n.State != treenode.Up {
			down = append(down, n)
		} else {
			others = append(others, n)
		}
	}
	return append(down, others...)
}

// SharingWith returns the other pools that use the shared processes of a pool.
func SharingWith(root *supervisor.Node, pool string) (others []string) {
	groups := map[string]string{}
	for _, n := range Flat(root) {
		if n.Shares != "" {
			base, _ := control.CutReplica(n.ID)
			groups[path.Dir(base)] = n.Shares
		}
	}
	for name, group := range groups {
		if name != pool && group == groups[pool] {
			others = append(others, name)
		}
	}
	slices.Sort(others)
	return others
}

// sharedBy returns the supervisor of the shared processes that a worker uses, or nil.
func sharedBy(root, worker *supervisor.Node) *supervisor.Node {
	if worker.Shares == "" {
		return nil
	}
	base, _ := control.CutReplica(worker.ID)
	return Find(root, worker.Shares+strings.TrimPrefix(worker.ID, base))
}

// FindAll returns the node with that id. If the instance has several replicas and the id names none
// of them, it returns the matching node of each replica. The result is empty if nothing matches.
func FindAll(root *supervisor.Node, id string) []*supervisor.Node {
	if n := Find(root, id); n != nil {
		return []*supervisor.Node{n}
	}
	return slices.DeleteFunc(Flat(root), func(n *supervisor.Node) bool {
		base, copied := control.CutReplica(n.ID)
		return copied == 0 || base != id
	})
}

// Find returns the node with that id in the tree below root, or nil.
func Find(root *supervisor.Node, id string) *supervisor.Node {
	for _, n := range Flat(root) {
		if n.ID == id {
			return n
		}
	}
	return nil
}
