package magne_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"

	magne "github.com/magne-actors/magne-actors"
	"github.com/magne-actors/magne-actors/actors"
	"github.com/magne-actors/magne-actors/magnetest"
)

type tenantPart struct {
	Name string `json:"tenant"`
}

type accountArgs struct {
	tenantPart
	Name      string `json:"name"`
	AccountID int    `json:"account_id,omitempty"`
}

func TestStartChecksKeysAgainstTheFields(t *testing.T) {
	for _, c := range []struct {
		key                      actors.Key
		lenient, refused, warned bool
	}{
		{key: "kwarg:account_id"},
		{key: "kwarg:tenant"},
		{key: "header:other"},
		{key: "kwarg:AccountID", refused: true},
		{key: "kwarg:Name", warned: true},
		{key: "kwarg:other", lenient: true, warned: true},
	} {
		var log bytes.Buffer
		j := magne.Job[accountArgs]{Name: "sync", MaxRunning: 1, Per: c.key, IgnoreUnknownFields: c.lenient}
		// The negative timeout ends each start after the validation.
		o := magne.Options{Timeout: -1, Logger: slog.New(slog.NewTextHandler(&log, nil))}
		_, err := magne.Start(t.Context(), o, j.Do(func(context.Context, accountArgs) error { return nil }))
		if strings.Contains(err.Error(), `"account_id"`) != c.refused || (log.Len() > 0) != c.warned {
			t.Errorf("%+v: got the error %v and the log %q", c, err, &log)
		}
	}
}

func TestAKeyIsSentDespiteOmitempty(t *testing.T) {
	for key, want := range map[actors.Key]string{
		"kwarg:account_id": `{"account_id":0,"name":"","tenant":""}`, "kwarg:other": `{"tenant":"","name":""}`,
	} {
		var r magnetest.Recorder
		if _, err := (magne.Job[accountArgs]{Name: "sync", Unique: key}).Send(t.Context(), &r, accountArgs{}); err != nil {
			t.Fatal(err)
		}
		if got := string(r.Messages()[0].Kwargs); got != want {
			t.Errorf("%s: got %s, want %s", key, got, want)
		}
	}
}
