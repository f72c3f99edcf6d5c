// Package sdk embeds the SDKs for other languages in the program magne-actors. Go workers use package sdk/child.
package sdk

import "embed"

// Files has the SDKs in the directories node, python and sh. It is for internal use only, and is exported
// because go:embed cannot reach these files from an internal package.
//
//go:embed node/*.js node/worker/*.js node/index.d.ts node/package.json node/README.md node/LICENSE
//go:embed python/magne_actors/*.py python/magne_actors/py.typed
//go:embed python/magne_actors/*/*.py python/magne_actors/django/migrations/*.py
//go:embed sh/magne-worker.sh
var Files embed.FS
