package httptask

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/magne-actors/magne-actors/task"
)

// defaultMaxResult is the size limit in bytes for a task.Returner that states none, as in a worker
// process. It is the default of store.max_result.
const defaultMaxResult = 64 << 10

// limitedReturner is the task.Returner of a pool. Returning more than its limit would give the job's
// caller an error, although many endpoints do not mean their response as a result.
type limitedReturner interface {
	ResultLimit() (size int, setting string)
	NoResult(reason string)
	DropResult(reason string)
}

// readResult reads a 2xx response to its end, because a server may stop working when its client
// disconnects. A JSON body within the size limit becomes the task's result.
func readResult(ctx context.Context, resp *http.Response) error {
	to, needed := ctx.Value(task.ResultKey{}).(task.Returner)
	if !needed {
		_, err := io.Copy(io.Discard, resp.Body)
		return err
	}
	limit := defaultMaxResult
	var setting string
	pool, inPool := to.(limitedReturner)
	if inPool {
		limit, setting = pool.ResultLimit()
	}
	content, err := readStart(resp.Body, limit)
	if err != nil {
		return err
	}
	rest, err := io.Copy(io.Discard, resp.Body)
	if err != nil {
		return err
	}
	size := strconv.FormatInt(int64(len(content))+rest, 10)
	if len(content) <= limit && strings.EqualFold(resp.Header.Get("Content-Encoding"), "gzip") {
		content = gunzip(content, limit)
		size = "more than " + strconv.Itoa(limit) // the rest is not decompressed
	}
	switch {
	case len(content) <= limit && utf8.Valid(content) && json.Valid(content):
		to.Return(bytes.TrimSpace(content), nil)
	case inPool && len(content) > limit:
		pool.DropResult(fmt.Sprintf("the HTTP response has %s bytes, and %s is %d: raise that limit, or respond with a reference to the data", size, setting, limit))
	case inPool:
		pool.NoResult("the HTTP response is not JSON: let the endpoint respond with JSON in UTF-8")
	}
	return nil
}

// readStart reads up to one byte more than limit, so that the caller can tell whether r exceeds it.
func readStart(r io.Reader, limit int) ([]byte, error) {
	return io.ReadAll(io.LimitReader(r, min(int64(limit), math.MaxInt64-1)+1))
}

// gunzip is like readStart for compressed data. It returns nil if the data is invalid.
func gunzip(compressed []byte, limit int) []byte {
	r, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil
	}
	content, err := readStart(r, limit)
	if err != nil {
		return nil
	}
	return content
}
