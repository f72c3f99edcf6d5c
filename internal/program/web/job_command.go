package web

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/internal/display"
	"github.com/magne-actors/magne-actors/internal/eventmark"
	"github.com/magne-actors/magne-actors/internal/job"
	"github.com/magne-actors/magne-actors/task"
	"github.com/magne-actors/magne-actors/task/codec"
)

// This file writes the `publish` command that sends a job's task and arguments again.

// maxCommand keeps a command below the 128 KiB that Linux allows for one argument, such as that of `sh -c`.
const maxCommand = 100 << 10

// Command returns the command for the job, or "" if its complete arguments are not known. A record may have only
// their start, so the job's message is the second source.
func (v *jobView) Command() string {
	if command := publishCommand(v.Queue, v.Task, v.Args); command != "" {
		return command
	}
	if v.Search.Total > 1 { // each of these messages could belong to another job with the id
		return ""
	}
	if m := v.delayedMessage(); m != nil {
		return m.command
	}
	if v.Letter != nil {
		return v.Letter.command
	}
	return ""
}

// commandOf returns the command for a message, or "". One of Celery's protocol 2 has none, because it may hide its arguments.
func commandOf(d *broker.Delivery, queue string) string {
	if eventmark.Of(d.Headers) != nil { // the task would not get the routing key and the properties
		return ""
	}
	raw := task.Raw{Type: d.Type, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, Headers: d.Headers, Body: d.Body, MaxBody: maxCommand}
	for _, c := range []task.Codec{codec.JSON{}, codec.Dramatiq{}, codec.Magne{}} {
		if m, err := c.Decode(&raw); err == nil {
			return publishCommand(queue, m.Name, job.ArgumentsText(m))
		}
	}
	return ""
}

// publishCommand returns a command for a POSIX shell, or "" if no command would send exactly these arguments.
func publishCommand(queue, name, arguments string) string {
	all, whole := parseArguments(arguments)
	if !whole || queue == "" || codec.CheckName(name) != nil || len(arguments) > maxCommand {
		return ""
	}
	var positional, named []string
	for _, a := range all {
		switch {
		case !a.Named:
			positional = append(positional, oneLine(a.Value))
		case a.Name == "" || strings.Contains(a.Name, "="):
			return ""
		default:
			named = append(named, "--kwarg", a.Name+"="+oneLine(a.Value))
		}
	}
	if slices.ContainsFunc(positional, func(value string) bool { return value[0] == '-' }) {
		named = append(named, "--") // a negative number looks like a flag
	}
	return shellCommand(slices.Concat([]string{"magne-actors", "publish", "--queue", queue, name}, named, positional))
}

// oneLine returns valid JSON without line breaks and invisible characters.
func oneLine(value string) string {
	var compact bytes.Buffer
	_ = json.Compact(&compact, []byte(value)) // it is valid
	return string(display.Escaped([]byte(unescaped(compact.String()))))
}

// shellCommand quotes and joins the words. It returns "" if they are too long, or not safe to paste.
func shellCommand(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		if display.Harmless(word) != word {
			return ""
		}
		quoted[i] = display.ShellWord(word)
	}
	if command := strings.Join(quoted, " "); len(command) <= maxCommand {
		return command
	}
	return ""
}
