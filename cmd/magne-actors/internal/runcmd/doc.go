// Package runcmd has the commands that run until they are stopped: run, celery, dramatiq and broker.
// It parses their flags and writes their logs. The work is done by package server.
package runcmd
