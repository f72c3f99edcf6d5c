// Package queuemode says what follows from the way in which a pool declares its queue. Its functions are pure.
package queuemode
