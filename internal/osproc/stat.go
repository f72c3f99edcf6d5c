package osproc

import (
	"bytes"
	"errors"
	"time"
)

// Stat is a sample of a process's state and resource usage.
type Stat struct {
	State   byte          // as in /proc: R running, S sleeping, D uninterruptible, T stopped, Z zombie
	CPU     time.Duration // user and system time since the process started
	RSS     int64         // bytes
	Threads int
}

// procStat holds the fields of /proc/PID/stat that this package uses.
type procStat struct {
	state     byte
	ppid      int
	pgrp      int
	session   int
	utime     int64 // ticks of 10 ms
	stime     int64
	childTime int64 // user and system ticks of the children that it has reaped
	threads   int
	starttime int64 // ticks since boot; together with the PID it identifies a process
	rss       int64 // pages
}

var errStat = errors.New("osproc: /proc/PID/stat has an unexpected format")

// parseStat parses /proc/PID/stat without allocating. The second field is the program name in
// parentheses. It may contain any character, including parentheses, so parsing starts after the last
// one.
func parseStat(b []byte) (procStat, error) {
	var s procStat
	i := bytes.LastIndexByte(b, ')')
	if i < 0 || i+2 >= len(b) {
		return s, errStat
	}
	s.state = b[i+2]
	fields := 3 // number of the current field, as counted in proc(5)
	for i += 3; i < len(b); i++ {
		if b[i] == ' ' {
			fields++
			continue
		}
		n, end := number(b, i)
		if end == i {
			break
		}
		s.set(fields, n)
		i = end - 1
	}
	if fields < 24 {
		return s, errStat
	}
	return s, nil
}

// parseSchedstat parses /proc/PID/schedstat and returns how long the process has run on a CPU and how
// long it has waited for one.
func parseSchedstat(b []byte) (ran, waited time.Duration) {
	fields := bytes.Fields(b)
	if len(fields) < 2 {
		return 0, 0
	}
	r, _ := number(fields[0], 0)
	w, _ := number(fields[1], 0)
	return time.Duration(r), time.Duration(w)
}

func (s *procStat) set(field int, n int64) {
	switch field {
	case 4:
		s.ppid = int(n)
	case 5:
		s.pgrp = int(n)
	case 6:
		s.session = int(n)
	case 14:
		s.utime = n
	case 15:
		s.stime = n
	case 16, 17:
		s.childTime += n
	case 20:
		s.threads = int(n)
	case 22:
		s.starttime = n
	case 24:
		s.rss = n
	}
}

// number parses the integer that starts at b[i] and also returns the index after it.
func number(b []byte, i int) (n int64, end int) {
	negative := b[i] == '-'
	end = i
	if negative {
		end++
	}
	for ; end < len(b) && '0' <= b[end] && b[end] <= '9'; end++ {
		n = n*10 + int64(b[end]-'0')
	}
	if negative {
		n = -n
	}
	return n, end
}
