package messages

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/fleet"
)

// instances sends fleet.OpDeferred. It connects with the first request, and its user must call close.
type instances struct {
	dialer  amqp.Dialer
	once    sync.Once
	sending chan struct{} // capacity 1; see lock
	client  *fleet.Client
	silent  error // set if a connected member has not answered the last askAll
	lost    error // set once the connection has been lost

	changed bool     // jobs have been deleted from the store
	resumes []func() // each ends one pause
}

// lock is needed because a fleet.Client sends one command at a time. It is held while a command waits, and a
// sync.Mutex would then stop the clock of testing/synctest.
func (in *instances) lock() {
	in.once.Do(func() { in.sending = make(chan struct{}, 1) })
	in.sending <- struct{}{}
}

func (in *instances) unlock() { <-in.sending }

// close ends the pauses. If jobs have been deleted, it first has the instances count theirs again.
func (in *instances) close(ctx context.Context) {
	if in.changed {
		_, _ = in.askAll(ctx, fleet.DeferredRequest{Recount: true}) // otherwise their counts are right a minute later
	}
	for _, resume := range in.resumes {
		resume()
	}
	if in.client != nil {
		in.client.Close(ctx)
	}
}

// askAll returns the results by member id. It leaves out the instances that fail.
func (in *instances) askAll(ctx context.Context, r fleet.DeferredRequest) (_ map[string]fleet.DeferredResult, err error) {
	in.lock()
	defer in.unlock()
	if in.client == nil {
		if in.client, err = fleet.Dial(ctx, in.dialer); errors.Is(err, broker.ErrForbidden) {
			return nil, fmt.Errorf("this user needs an operator's permissions on %s, see `magne-actors topology permissions`: %w", fleet.Exchange, err)
		} else if err != nil {
			return nil, in.noteLoss(err)
		}
	}
	sent := time.Now()
	replies, err := in.client.All(ctx, fleet.Command{Op: fleet.OpDeferred, Deferred: &r})
	in.silent = nil
	switch {
	case errors.Is(err, fleet.ErrNoReply):
		in.silent = err
	case err == nil && len(replies.Silent) > 0 && time.Since(sent) >= in.client.Patience: // All does not wait for a killed member
		in.silent = fmt.Errorf("%w: %s", fleet.ErrNoReply, display.Printable(replies.Silent[0].Name))
	}
	if in.silent != nil { // a command waits the full time only once
		in.client.Patience = fleet.ShortPatience
	}
	if err != nil {
		return nil, in.noteLoss(err)
	}
	return resultsOf(replies.Answers), nil
}

// noteLoss applies MarkLost to an error of the client, and remembers a loss. The caller holds the lock.
func (in *instances) noteLoss(err error) error {
	if err = MarkLost(err); errors.Is(err, amqp.ErrLost) {
		in.lost = err
	}
	return err
}

// lostConnection returns an error if any request has failed because the connection was lost.
func (in *instances) lostConnection() error {
	in.lock()
	defer in.unlock()
	return in.lost
}

// findStore returns the id of a member with the job store.
func (in *instances) findStore(ctx context.Context) (string, error) {
	results, err := in.askAll(ctx, fleet.DeferredRequest{})
	if err != nil {
		return "", err
	}
	for member, result := range results {
		if result.HasStore {
			return member, nil
		}
	}
	return "", cmp.Or(in.unanswered(), errors.New("no instance with the job store answers in the fleet"))
}

// unanswered returns an error if a connected member has not answered the last askAll.
func (in *instances) unanswered() error {
	in.lock()
	defer in.unlock()
	return in.silent
}

// askScheduled asks for the numbers of scheduled jobs. It also reaches the instances that have not joined the fleet.
func (in *instances) askScheduled(ctx context.Context) (map[string]fleet.DeferredResult, error) {
	members, err := in.askAll(ctx, fleet.DeferredRequest{})
	in.lock()
	defer in.unlock()
	failed := err != nil && !errors.Is(err, fleet.ErrNobody)
	if failed || in.client == nil {
		return nil, err
	}
	listeners, err := in.client.Listeners(ctx)
	results := resultsOf(listeners)
	maps.Copy(results, members)
	return results, in.noteLoss(err)
}

func resultsOf(answers []fleet.Answer) map[string]fleet.DeferredResult {
	results := map[string]fleet.DeferredResult{}
	for _, a := range answers {
		var result fleet.DeferredResult
		if a.Error == "" && json.Unmarshal(a.Result, &result) == nil {
			results[a.ID] = result
		}
	}
	return results
}

// ask sends a request to a member that has answered askAll.
func (in *instances) ask(ctx context.Context, member string, r fleet.DeferredRequest) (result fleet.DeferredResult, err error) {
	in.lock()
	defer in.unlock()
	a, err := in.client.One(ctx, member, fleet.Command{Op: fleet.OpDeferred, Deferred: &r})
	if err != nil {
		return result, in.noteLoss(err)
	}
	if a.Error != "" {
		return result, fmt.Errorf("the instance %s: %s", a.Name, a.Error)
	}
	err = json.Unmarshal(a.Result, &result)
	return result, err
}

// pause pauses the pools of a queue that keep records or defer jobs, until close. It ignores failures: a purge
// also works without a pause, and a pause also ends by itself.
func (in *instances) pause(ctx context.Context, queue string) (all fleet.PauseResult) {
	results, _ := in.askAll(ctx, fleet.DeferredRequest{Pause: queue})
	for _, r := range results {
		all.Paused = all.Paused || r.Paused
		all.WasActive = all.WasActive || r.WasActive
	}
	if !all.Paused {
		return all
	}
	stop := make(chan struct{})
	var renewing sync.WaitGroup
	// Goroutines: renews the pause; ends in close.
	renewing.Go(func() {
		for {
			select {
			case <-time.After(fleet.PurgePause / 4):
				in.renewPause(ctx, queue)
			case <-stop:
				return
			}
		}
	})
	in.resumes = append(in.resumes, func() {
		close(stop)
		renewing.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fleet.Patience)
		defer cancel()
		_, _ = in.askAll(ctx, fleet.DeferredRequest{Resume: queue})
	})
	return all
}

// renewPause waits only briefly for a frozen instance, because the pauses of the others would end meanwhile.
func (in *instances) renewPause(ctx context.Context, queue string) {
	in.lock()
	defer in.unlock()
	usual := in.client.Patience
	in.client.Patience = fleet.ShortPatience
	_, err := in.client.All(ctx, fleet.Command{Op: fleet.OpDeferred, Deferred: &fleet.DeferredRequest{Pause: queue}})
	_ = in.noteLoss(err) // the purge asks for it at its end
	in.client.Patience = usual
}
