package actors

import "reflect"

// EffectOfReplacing returns what ReplacePool does to a running pool, in the words of a reload.
func EffectOfReplacing(old, next Pool) string {
	old, next = old.withDefaults(), next.withDefaults()
	sameOptions := reflect.DeepEqual(old.Process, next.Process) && old.Roll == next.Roll
	switch {
	case !old.canUpdateInPlace(next), old.sharesProcesses() != next.sharesProcesses():
		return "restart"
	case !sameOptions:
		return "roll"
	}
	return "scale"
}
