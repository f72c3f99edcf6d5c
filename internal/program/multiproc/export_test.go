package multiproc

import (
	"time"

	"github.com/magne-actors/magne-actors/internal/osproc"
)

var LastWords = exitReason

// Decide is decide in words.
func Decide(code int, ever, tooOften bool) string {
	return map[decision]string{restart: "restart", pause: "pause", giveUp: "give up"}[decide(code, ever, tooOften)]
}

func CountGaveUp(before int, e osproc.Exit, long time.Duration) int {
	return countGaveUp(before, e, long)
}

// Unite calls combineErrors with one error per replica, in the order of their numbers.
func Unite(errs ...error) error {
	var answers []reply[struct{}]
	for i, err := range errs {
		answers = append(answers, reply[struct{}]{number: i + 1, err: err})
	}
	return combineErrors(answers)
}
