// Package doctest checks the documents against the program. It has only tests.
//
// The fenced blocks of docs/publishing.md and docs/delays.md are run, in their order,
// with the embedded broker, those of docs/operations.md and docs/rabbitmq.md against a
// private RabbitMQ. The word after the language says how:
//
//   - sh: a shell runs it, and must end with status 0. "sh service" is a program
//     that stays until the end of the document. "sh make" is not run: its targets
//     must exist in the Makefile.
//   - yaml: a valid magne.yaml without warnings; with a file name, that file.
//   - go, python, yml: with a file name, consecutive lines of that file.
//   - python: without one, run. js: run where amqplib is installed, else its syntax is checked.
//   - text tree: the ids of the tree that the service has.
//   - text and others, and go without a file name: only looked at by people.
//
// scripts/newcomer.sh runs the blocks "sh newcomer" and "python save:FILE" of README.md.
// TestTutorial runs docs/tutorial.md, which has these kinds besides sh and "sh service":
//
//   - save:FILE after any language: the block is written to that file.
//   - diff FILE: the change is applied to that file.
//   - text output, text log: each line must occur in the output of the last commands, or
//     appear in the log of the service. "..." stands for any text.
//   - sh until-output: repeated until it succeeds and prints the output that follows.
//   - sh not-run: skipped.
//
// Links lead somewhere, and what is written as `dir/file.go:(*type).method` in any
// document exists. The programs in examples are built and used.
package doctest
