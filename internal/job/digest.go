package job

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"

	"github.com/magne-actors/magne-actors/internal/rawjson"
	"github.com/magne-actors/magne-actors/task"
)

// ArgumentsText returns the arguments of a job as a JSON object with the keys args and kwargs.
func ArgumentsText(m *task.Message) string {
	return `{"args":` + cmp.Or(string(m.Args), "[]") + `,"kwargs":` + cmp.Or(string(m.Kwargs), "{}") + "}"
}

// Digest hashes a job's task, its arguments and the tasks of its later steps. It ignores the spacing,
// escapes and key order in which JSON encoders differ.
func Digest(m *task.Message) int64 {
	text := []byte(ArgumentsText(m))
	parts := appendJSON(append(make([]byte, 0, len(text)+64), '['), m.Name)
	parts = AppendArguments(append(parts, ','), text)
	for i := range m.Then {
		parts = appendJSON(append(parts, ','), m.Then[i].Name)
	}
	sum := sha256.Sum256(append(parts, ']'))
	return int64(binary.BigEndian.Uint64(sum[:])>>1 | 1)
}

// AppendArguments appends the arguments in the form that Digest hashes. rawjson takes less than half
// the time of encoding/json, which remains for the unchecked text of a program's own codec.
func AppendArguments(dst, text []byte) []byte {
	if rawjson.Check(text, '{', 100) == nil {
		return rawjson.AppendCanonical(dst, text)
	}
	var arguments any
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&arguments) != nil {
		arguments = string(text)
	}
	return appendJSON(dst, arguments)
}

func appendJSON(dst []byte, v any) []byte {
	text, _ := json.Marshal(v) // v is a string or was decoded from JSON
	return append(dst, text...)
}
