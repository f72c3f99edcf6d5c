// Package rawjson finds the parts of a JSON text without decoding or copying them. Every message
// passes through it. encoding/json reads a text twice for each level that is taken apart, which
// costs more than all else that is done for a short task.
package rawjson
