package sdkfiles

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"strings"

	"github.com/magne-actors/magne-actors/sdk"
)

// NodePackage returns the npm package magne-actors as an archive that `npm install` accepts.
func NodePackage() ([]byte, error) {
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	files := tar.NewWriter(compressed)
	err := fs.WalkDir(sdk.Files, "node", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		return addNodeFile(files, name)
	})
	err = errors.Join(err, files.Close(), compressed.Close())
	return archive.Bytes(), err
}

func addNodeFile(files *tar.Writer, name string) error {
	text, err := sdk.Files.ReadFile(name)
	if err == nil {
		err = files.WriteHeader(&tar.Header{Name: "package" + strings.TrimPrefix(name, "node"), Mode: 0o644, Size: int64(len(text))})
	}
	if err == nil {
		_, err = files.Write(text)
	}
	return err
}
