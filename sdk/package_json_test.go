package sdk_test

import (
	"encoding/json"
	"os"
	"reflect"
	"testing"
)

func TestThePackageForGitURLsHasTheDependenciesOfTheSDK(t *testing.T) {
	var both [2]struct{ Name, Engines, Dependencies, PeerDependencies, PeerDependenciesMeta any }
	for i, file := range []string{"../package.json", "node/package.json"} {
		text, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(text, &both[i])
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(both[0], both[1]) {
		t.Errorf("package.json has %v, but sdk/node/package.json has %v", both[0], both[1])
	}
}
