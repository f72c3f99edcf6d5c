package localdata

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/workdir"
)

// Candidates returns the existing directories in which an instance may have kept its jobs before it had the
// configuration f, or before the last deployment.
func Candidates(f *config.File) []string {
	all := []string{f.Broker.Embedded.Dir, DirName}
	link, rest := workdir.Release(os.Getenv(workdir.Variable))
	releases := filepath.Dir(workdir.Resolve(link))
	if link != "" && !workdir.Same(releases, filepath.Dir(link)) { // directories beside the link may be other projects
		entries, _ := os.ReadDir(releases) // then there are no others
		for _, e := range entries {
			all = append(all, filepath.Join(releases, e.Name(), rest, DirName))
		}
	}
	for i, dir := range all {
		all[i] = workdir.Resolve(dir)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(dir string) bool { return In(dir) == Source{} })
}

// StoreFile returns the SQLite file of the job store of f, or "".
func StoreFile(f *config.File) string {
	if file, isSQLite := strings.CutPrefix(f.StoreURL().Reveal(), "sqlite:"); isSQLite {
		return file
	}
	return ""
}

// Unused returns the parts of dir that the instance with the configuration f does not use. It reports
// false if another instance is running there.
func Unused(f *config.File, dir string) (s Source, ok bool) {
	s = In(dir)
	if workdir.Resolve(filepath.Join(dir, StoreName)) == workdir.Resolve(StoreFile(f)) {
		s.Store = ""
	}
	switch {
	case f.Broker.IsEmbedded() && workdir.Same(dir, f.Broker.Embedded.Dir):
	case !embedded.InUse(dir):
		return s, true
	case f.Broker.IsEmbedded() || !hasSeparateBroker(dir):
		return Source{}, false
	}
	s.Broker = ""
	return s, true
}

// hasSeparateBroker reports whether `magne-actors broker`, which opens no job store, runs in dir.
func hasSeparateBroker(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "broker.sock"))
	return err == nil
}
