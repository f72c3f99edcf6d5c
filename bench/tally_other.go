//go:build !linux

package main

import "errors"

func openTally(string) (tally, error) { return nil, errors.ErrUnsupported }

func (tally) close() error { return nil }
