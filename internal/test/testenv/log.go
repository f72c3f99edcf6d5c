package testenv

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// internalError matches the start of a crash report, or of an error of Ra (the Raft library behind
// quorum queues), and the next lines of the same severity, which give the reason.
var internalError = regexp.MustCompile(`(?m)^.* \[error\] \S+ +(?:crasher:|ra: ).*\n(?:.* \[error\] .*\n){0,12}`)

// Log returns the node's log.
func (n *Node) Log() (string, error) {
	log, err := os.ReadFile(filepath.Join(n.Dir, "log", n.Name+".log"))
	if err != nil {
		return "", fmt.Errorf("testenv: %w", err)
	}
	return string(log), nil
}

// InternalErrors returns the first internal errors in the node's log, or "" if there are none. Errors
// that clients cause, such as a refused declaration, are left out.
func (n *Node) InternalErrors() string {
	log, err := n.Log()
	if err != nil {
		return fmt.Sprintf("cannot read the log: %v\n", err)
	}
	const most = 3 // later errors are usually consequences of the first
	return strings.Join(internalError.FindAllString(log, most), "\n")
}
