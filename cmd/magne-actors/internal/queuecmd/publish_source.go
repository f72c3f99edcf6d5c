package queuecmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/magne-actors/magne-actors/cmd/magne-actors/internal/term"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/internal/jobstore"
	"github.com/magne-actors/magne-actors/internal/program/exit"
	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// messages returns the messages to publish, their number (-1 if unknown), and a function that closes
// their source. It validates as much as possible before anything is published.
func (t *target) messages(ctx context.Context, e *term.Env, f *publishFlags, name string, args []string) (iter.Seq2[*task.Raw, error], int, func(), error) {
	if f.from != "" && len(args) > 0 {
		return nil, 0, nil, exit.UsageError(errors.New("task arguments cannot be combined with --from"), "with --from, put the arguments in the file")
	}
	if t.id = f.id; t.id != "" {
		if err := cmp.Or(jobstore.CheckID(t.id), job.CheckNewID(t.id)); err != nil {
			return nil, 0, nil, exit.UsageError(err, "nothing was published")
		}
	}
	list, err := argList(args)
	if err != nil {
		return nil, 0, nil, err
	}
	if t.kwargs, err = namedArgs(f.kwargs); err != nil {
		return nil, 0, nil, err
	}
	if _, err := t.encode(name, list); err != nil {
		return nil, 0, nil, exit.UsageError(err, "nothing was published")
	}
	if f.from == "" {
		return t.repeat(f.n, name, list), f.n, func() {}, nil
	}
	s, err := openSource(e, f.from)
	if err != nil {
		return nil, 0, nil, exit.UsageError(err, "--from names a file with a JSON array on each line")
	}
	total := -1
	if s.start >= 0 {
		if total, err = t.check(ctx, e, s, name); err != nil {
			s.close()
			return nil, 0, nil, err
		}
	}
	return t.each(s, name), total, s.close, nil
}

// encode builds the message for one job.
func (t *target) encode(name string, args json.RawMessage) (*task.Raw, error) {
	raw, err := t.codec.Encode(&task.Message{Name: name, Queue: t.queue.Name, ID: cmp.Or(t.id, uuid.NewString()), Args: args, Kwargs: t.kwargs})
	if err == nil && t.maxBody > 0 && len(raw.Body) > t.maxBody {
		return nil, fmt.Errorf("the message has %d bytes, the pool takes %d (max_body, or --max-body without a configuration)", len(raw.Body), t.maxBody)
	}
	return raw, err
}

// argList builds a JSON array from command-line arguments. An argument that is not valid JSON becomes
// a string.
func argList(args []string) (json.RawMessage, error) {
	list := make([]json.RawMessage, len(args))
	for i, a := range args {
		if !utf8.ValidString(a) { // encoding/json would silently replace the invalid bytes
			return nil, exit.UsageError(fmt.Errorf("argument %d of the job is not UTF-8", i+1), "set the terminal or the script to UTF-8")
		}
		if isTooDeep(a) {
			return nil, exit.UsageError(fmt.Errorf("argument %d of the job is nested deeper than %d levels", i+1, codec.MaxDepth), "flatten it")
		}
		list[i] = argValue(a)
	}
	return json.Marshal(list)
}

// namedArgs builds a JSON object from the values of --kwarg. It returns nil if there are none.
func namedArgs(pairs []string) (json.RawMessage, error) {
	if len(pairs) == 0 {
		return nil, nil
	}
	named := map[string]json.RawMessage{}
	for i, pair := range pairs {
		name, value, found := strings.Cut(pair, "=")
		switch {
		case !utf8.ValidString(pair):
			return nil, exit.UsageError(fmt.Errorf("named argument %d is not UTF-8", i+1), "set the terminal or the script to UTF-8")
		case !found || name == "":
			return nil, exit.UsageError(fmt.Errorf("named argument %d is not NAME=VALUE", i+1), "write it like --kwarg width=640")
		case isTooDeep(value):
			return nil, exit.UsageError(fmt.Errorf("named argument %d is nested deeper than %d levels", i+1, codec.MaxDepth), "flatten it")
		case named[name] != nil:
			return nil, exit.UsageError(fmt.Errorf("the named argument %q is given twice", name), "remove one of them")
		}
		named[name] = argValue(value)
	}
	return json.Marshal(named)
}

// isTooDeep reports whether encoding/json refuses text only for its depth. argValue would take it for a string.
func isTooDeep(text string) bool {
	b := []byte(strings.TrimSpace(text))
	first := rawjson.At(b, 0)
	return (first == '[' || first == '{') && !json.Valid(b) && rawjson.Check(b, first, len(b)) == nil
}

// argValue returns text if it is valid JSON, and otherwise text as a JSON string.
func argValue(text string) json.RawMessage {
	if json.Valid([]byte(text)) {
		return json.RawMessage(text)
	}
	quoted, _ := json.Marshal(text) // cannot fail for a string
	return quoted
}

func (t *target) repeat(n int, name string, args json.RawMessage) iter.Seq2[*task.Raw, error] {
	return func(yield func(*task.Raw, error) bool) {
		for range n {
			if !yield(t.encode(name, args)) {
				return
			}
		}
	}
}

// maxLine is the maximum length of a line in the --from file.
const maxLine = 16 << 20

// fromLine builds a message from a line that holds a JSON array of arguments.
func (t *target) fromLine(s *source, l line, name string) (*task.Raw, error) {
	l.text = bytes.TrimSpace(l.text)
	if l.text[0] != '[' {
		return nil, s.at(l, errors.New(`not a JSON array of arguments, as ["cat.png", 640]`))
	}
	raw, err := t.encode(name, l.text)
	if err != nil && !bytes.HasSuffix(l.text, []byte("]")) {
		err = fmt.Errorf("%w: each job needs its whole array on one line, as `jq -c` writes it", err)
	}
	if err != nil {
		return nil, s.at(l, err)
	}
	return raw, nil
}

// each yields one message for each line. It reads the lines as they are needed.
func (t *target) each(s *source, name string) iter.Seq2[*task.Raw, error] {
	return func(yield func(*task.Raw, error) bool) {
		for l, err := range s.lines(maxLine) {
			var raw *task.Raw
			if err == nil {
				raw, err = t.fromLine(s, l, name)
			}
			if err != nil {
				yield(nil, exit.UsageError(err, "the lines before it were published: fix it, and continue from line %d", l.number))
				return
			}
			if !yield(raw, nil) {
				return
			}
		}
	}
}

// check validates all lines of a file and counts them, before anything is published.
func (t *target) check(ctx context.Context, e *term.Env, s *source, name string) (tasks int, err error) {
	var lists [][]json.RawMessage // the first line, if all its arguments are lists
	for l, err := range s.lines(maxLine) {
		if err == nil {
			_, err = t.fromLine(s, l, name)
		}
		if err != nil {
			return 0, exit.UsageError(err, "nothing was published")
		}
		if ctx.Err() != nil {
			return 0, exit.Failed(exit.CodeError, errors.New("interrupted"), "nothing was published")
		}
		tasks++
		if tasks == 1 && json.Unmarshal(l.text, &lists) != nil {
			lists = nil
		}
	}
	if tasks == 1 && len(lists) > 1 {
		fmt.Fprintf(e.Stderr, "%s is one job with %d lists as its arguments: for %[2]d jobs write each list on a line of its own\n", s.name, len(lists))
	}
	return tasks, s.rewind()
}

// interruptible yields the messages, and an error as soon as ctx ends. It reads in a goroutine,
// because reading from a terminal or a pipe may block indefinitely.
func interruptible(ctx context.Context, messages iter.Seq2[*task.Raw, error]) iter.Seq2[*task.Raw, error] {
	type next struct {
		m   *task.Raw
		err error
	}
	return func(yield func(*task.Raw, error) bool) {
		read := make(chan next)
		// Goroutines: reads --from; ends with the command's context, or with the process.
		go func() {
			for m, err := range messages {
				select {
				case read <- next{m, err}:
				case <-ctx.Done():
					return // do not close read, which would signal a complete input
				}
			}
			close(read)
		}()
		for {
			select {
			case n, ok := <-read:
				if !ok || !yield(n.m, n.err) {
					return
				}
			case <-ctx.Done():
				yield(nil, ctx.Err())
				return
			}
		}
	}
}
