// Package rawjson locates values in a JSON text without decoding or copying them. Every message
// passes through it. encoding/json scans a text twice for each nesting level that it decodes, which
// costs more than all the other work for a short task.
package rawjson
