// Package selection names the jobs or messages that a user has confirmed, so that an action changes no others.
//
// A view computes a [Key] for each item that it offers to change, and puts them into its form with [Encode]. The
// action gets a [Set] from [Parse], reads the items again, and changes those for which [Set.Take] is true. The form
// holds the whole selection, so any instance can carry out the action. Nothing here blocks.
package selection
