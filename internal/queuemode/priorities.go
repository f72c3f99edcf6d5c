package queuemode

import "regexp"

var otherPriorities = regexp.MustCompile(`inequivalent arg 'x-max-priority' .* current is (?:the value )?'(\d+)'`)

// ExistingPriorities returns the priorities of an existing queue, if they are why the broker has refused its
// declaration with this text. Otherwise it returns "". The reply code is the same for all arguments.
func ExistingPriorities(refusal string) string {
	if found := otherPriorities.FindStringSubmatch(refusal); found != nil {
		return found[1]
	}
	return ""
}
