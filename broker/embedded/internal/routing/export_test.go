package routing

// QueueBindings returns the bindings to a queue, as recorded at the queue's end.
func (t *Table[Q]) QueueBindings(name string) (all []Binding) {
	if q, ok := t.queues.get(name); ok {
		for _, b := range q.sources.all() {
			all = append(all, b)
		}
	}
	return all
}

// TopicMatches reports what a topic exchange with one binding says of a key.
func TopicMatches(binding, key string) bool {
	var n *topicNode[string]
	n = n.with(splitKey(binding), target[string]{name: "q"})
	return len(n.match(nil, key)) > 0
}
