package store

import (
	"context"

	"github.com/magne-actors/magne-actors/internal/jobrecord"
)

// OwnLetters reports for each dead letter whether its id's record describes its job, and not another job with
// that id. It blocks until the database has answered or ctx ends.
func (s runtime) OwnLetters(ctx context.Context, letters []jobrecord.Message) ([]bool, error) {
	own := make([]bool, len(letters))
	return own, s.judgeAll(ctx, letters, recordLag, func(i int, j *Job, all copies, v ruling) {
		r := all.visible().of(j.Queue)
		own[i] = r != nil && r.revision == v.revision && !r.isOtherJob(j)
	})
}
