package multiproc_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/program/multiproc"
	"github.com/magne-actors/magne-actors/supervisor"
)

// The trees of two replicas become one.
func ExampleMerge() {
	tree := func() *supervisor.Node {
		return &supervisor.Node{ID: "root", Kind: "root", State: "up", Children: []*supervisor.Node{
			{ID: "router:mail", Kind: "router", State: "consuming"},
		}}
	}
	root := &supervisor.Node{ID: "root", Kind: "root", State: "up", Children: []*supervisor.Node{
		{ID: "copy/1", Kind: "copy", State: "up"},
		{ID: "copy/2", Kind: "copy", State: "up"},
	}}
	multiproc.Merge(root, []multiproc.Part{
		{Replica: 1, Tree: multiproc.Relabel(tree(), 1)},
		{Replica: 2, Tree: multiproc.Relabel(tree(), 2)},
	})
	var show func(n *supervisor.Node, indent string)
	show = func(n *supervisor.Node, indent string) {
		fmt.Println(indent + n.ID)
		for _, c := range n.Children {
			show(c, indent+"  ")
		}
	}
	show(root, "")
	fmt.Println(multiproc.Summary(root))
	// Output:
	// root
	//   copy/1
	//     root@1
	//       router:mail@1
	//   copy/2
	//     root@2
	//       router:mail@2
	// 2/2 replicas, 0/0 workers ready, 0 in flight
}
