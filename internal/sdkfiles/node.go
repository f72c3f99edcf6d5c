package sdk

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"errors"
	"io/fs"
)

//go:embed node/*.js node/index.d.ts node/package.json node/README.md node/LICENSE
var node embed.FS

// NodePackage returns the npm package magne-actors as an archive that `npm install` accepts.
func NodePackage() ([]byte, error) {
	entries, err := fs.ReadDir(node, "node")
	if err != nil {
		return nil, err
	}
	var archive bytes.Buffer
	compressed := gzip.NewWriter(&archive)
	files := tar.NewWriter(compressed)
	for _, entry := range entries {
		err = errors.Join(err, addNodeFile(files, entry.Name()))
	}
	err = errors.Join(err, files.Close(), compressed.Close())
	return archive.Bytes(), err
}

func addNodeFile(files *tar.Writer, name string) error {
	text, err := node.ReadFile("node/" + name)
	if err == nil {
		err = files.WriteHeader(&tar.Header{Name: "package/" + name, Mode: 0o644, Size: int64(len(text))})
	}
	if err == nil {
		_, err = files.Write(text)
	}
	return err
}
