package supervisor

// Warning tells an operator that work is not getting done, or that the configuration in force
// differs from the instance's own. A node has it for as long as that is true. It does not change
// the node's state, because restarting the instance would not help.
type Warning struct {
	Kind   string `json:"kind"`   // stable, for programs and metric labels; docs/reference/health.md lists the kinds
	Name   string `json:"name"`   // the pool, schedule, throttle or outbox that it is about
	Cause  string `json:"cause"`  // what is wrong, in full sentences
	Remedy string `json:"remedy"` // what to do, in full sentences

	Task string `json:"task,omitempty"` // set if the pool has one warning of this kind for each affected task
}

// Warnings returns the warnings of n and of all nodes below it, in the order of the tree. n may
// be nil.
func Warnings(n *Node) []Warning {
	if n == nil {
		return nil
	}
	all := append([]Warning(nil), n.Warnings...)
	for _, c := range n.Children {
		all = append(all, Warnings(c)...)
	}
	return all
}
