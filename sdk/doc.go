// Package sdk embeds the worker SDKs for other languages, which `magne-actors init` writes to disk.
// Go programs use package sdk/child.
package sdk

import "embed"

// Files has one directory per language, with the single SDK file that is copied next to a worker
// program.
//
//go:embed node/magne-worker.js python/magne_worker.py sh/magne-worker.sh
var Files embed.FS

// Python holds, in the directory python, the code that runs Celery and Dramatiq applications: the
// package magne_actors and the module magne_worker that it uses.
//
//go:embed python/magne_worker.py python/magne_actors/*.py python/magne_actors/py.typed
//go:embed python/magne_actors/*/*.py python/magne_actors/django/migrations/*.py
var Python embed.FS
