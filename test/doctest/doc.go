// Package doctest checks the documents against the program. It has only tests.
//
// The code blocks of docs/publishing.md and docs/delays.md are run in order against
// the embedded broker, and those of docs/operations.md and docs/rabbitmq.md against a
// private RabbitMQ. They run in a directory that has only the tutorial's tasks.py.
// A block's language and the words after it decide how it is checked:
//
//   - sh: run in a shell, and must exit with status 0. "sh service" starts a program
//     that runs until a block stops it, or until the end of the document.
//   - yaml: must be a valid magne.yaml without warnings; with a file name, must match that file.
//     "yaml addition" must be valid when it is added to a file with one pool.
//   - go, python, ts, js, yml: with a file name, must be consecutive lines of that file.
//   - text tree: the node ids must match the service's supervision tree. "..." stands for further nodes.
//     If the block begins with column titles, the cells of those columns must match too.
//   - text and others: not checked.
//
// scripts/newcomer.sh runs the blocks "sh newcomer" and "python save:FILE" of README.md, and
// `make packages` its block "js save:FILE". `make install-from-git` runs the block "sh from-git".
// TestReadmeConfiguration runs the README's magne.yaml, and the blocks that follow it.
// TestTutorial runs docs/tutorial.md, and TestEventsDocument docs/events.md. They have these kinds
// besides sh and "sh service":
//
//   - save:FILE after any language: the block is written to that file.
//   - diff FILE: the change is applied to that file.
//   - text output, text log: each line must occur in the output of the last commands, or
//     appear in the log of the service. "..." stands for any text.
//   - sh rabbitmq: sets MAGNE_BROKER_URL and MAGNE_STORE_URL. The test sets them to its own servers.
//   - sh until-output: repeated until it succeeds and prints the output that follows.
//
// In every other place, a block of Python, TypeScript, JavaScript, PHP or Go must name a file that a test runs:
//
//   - a file in a folder of examples/guide, which TestGuideSamples runs as the README there describes;
//   - a Go test file, if the lines are not in an Example without output, which is only compiled;
//   - a file that is listed with its test in samples_test.go.
//
// A test in cmd/magne-actors checks the commands and flags of every magne-actors command line, also in
// blocks that are not run.
//
// Every link must resolve, also one in the source of the program or an SDK, and every reference
// such as `dir/file.go:(*type).method` in any document must exist. The programs in examples are built and run.
package doctest
