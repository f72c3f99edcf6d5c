// Package codec encodes and decodes the bodies of task messages.
//
// Each format has a name that selects it in magne.yaml:
//
//   - "json": {"task": "name", "id": "...", "args": [...], "kwargs": {...}, "headers": {...}}, where
//     only task is required.
//   - "magne": {"func": "name", "args": [...]}, as sent by magne's publishers.
//   - "celery" and "dramatiq": the formats of those frameworks; see [Celery] and [Dramatiq].
//
// docs/reference/messages.md describes json and magne for authors of publishers. The guarantees below are
// those of these two formats.
//
// # Guarantees
//
// A body is untrusted input. Decode never panics, limits nesting, and takes time linear in the size
// of the body, which the caller limits. It rejects the following, with an error that says where: an
// empty body, invalid UTF-8, anything but one JSON object, nesting deeper than MaxDepth, a value of
// the wrong type, a known key that is repeated or written in the wrong case, and a task name that
// CheckName rejects. Unknown keys and null values are ignored, so publishers may send extra fields.
//
// A body that is not JSON in UTF-8 gets decompressed (gzip, deflate) and converted to UTF-8 (from
// UTF-16, ISO 8859-1 or windows-1252), as its content encoding and content type declare. Raw.MaxBody
// limits the decompressed size.
//
// Errors quote at most a few dozen bytes of the body, escaped, so they are safe to log and to put
// into headers.
//
// The Args and Kwargs of a decoded message may be slices of the body, which must not be changed while
// the message is in use.
//
// An AMQP header with a string value becomes a message header, unless the body has one of that name.
// AMQP headers of other types (numbers, tables, the x-death array, ...) are ignored and never make a
// message undecodable. If the body has no id, the AMQP message id is used.
//
// Decode reads whatever Encode writes back to the same message, and Encode rejects what Decode would
// reject.
package codec
