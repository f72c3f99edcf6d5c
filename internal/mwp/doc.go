// Package mwp implements MWP/1, the protocol between the supervisor and its worker processes: the
// frames, their size limits, and the order in which they may be sent.
//
// A frame is a header, which is one line of JSON, followed by a body of raw bytes if the header has a
// len key:
//
//	{"t":"task","id":17,"name":"resize","attempt":1,"len":2}
//	[]{"t":"drain","deadline_ms":10000}
//
// Both the supervisor and the worker use a Reader and a Writer on their pipes. The supervisor also
// uses a Session, which checks that each frame from the worker is allowed at that point and matches
// replies to tasks.
//
//	r := mwp.NewReader(fromWorker, mwp.Limits{})
//	var s mwp.Session
//	for {
//		f, err := r.Next()
//		if err != nil {
//			return err // io.EOF, or a *ProtocolError: kill the worker
//		}
//		meaning, err := s.Receive(&f)
//		...
//	}
//
// # Guarantees
//
// No input can make a Reader or a Session panic, or loop without reading. Both are fuzzed. A Reader
// holds at most one header and one body within the limits, and grows the buffer for the body only as
// its bytes arrive. After an error a Reader keeps returning that error, because it no longer knows
// where the next frame begins.
//
// The encoding is deterministic, and a Reader with the same limits decodes the Frame that a Writer
// encoded. The exceptions are values that the protocol cannot represent: an empty slice or map
// becomes nil, a duration is rounded to milliseconds, and invalid UTF-8 becomes U+FFFD.
//
// A Writer emits t first, then id, n or deadline_ms, then name, and len last, with no whitespace.
// This lets a worker without a JSON parser, such as sdk/sh, read a header.
//
// Next blocks until a whole frame has arrived, and Write until the frame is written. For timeouts,
// set deadlines on the pipe. A Reader, Writer or Session is not safe for concurrent use, but the
// Reader and the Writer of one worker are independent. This package closes nothing and starts no
// goroutines.
//
// # Details that MWP/1 does not specify
//
// The body of a task with content type application/json is what AppendArgs writes: an object with the
// positional arguments in args and the named ones in kwargs. The SDKs pass a body of any other
// content type to the handler unchanged, as its only argument. A len of 0 means no body. A key whose
// value is null counts as absent. A key that the frame type does not use is ignored, whatever its
// value. A key that it does use may appear only once.
package mwp
