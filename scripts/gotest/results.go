package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// result is how a test ended, or a package if Test is empty. The field names are those of
// `go test -json`.
type result struct {
	Action  string // pass, fail or skip
	Package string
	Test    string
}

func (r result) isEnd() bool { return r.Action == "pass" || r.Action == "fail" || r.Action == "skip" }

// readResults reads a file with one JSON object for each result. A missing file has no results.
func readResults(file string) ([]result, error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var results []result
	for line := range bytes.Lines(text) {
		var r result
		if err := json.Unmarshal(line, &r); err != nil {
			return nil, fmt.Errorf("read the earlier results in %s: %w", file, err)
		}
		results = append(results, r)
	}
	return results, nil
}

func appendResults(file string, results []result) error {
	var text bytes.Buffer
	for _, r := range results {
		if err := json.NewEncoder(&text).Encode(r); err != nil {
			return err
		}
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text.Bytes())
	return errors.Join(err, f.Close())
}
