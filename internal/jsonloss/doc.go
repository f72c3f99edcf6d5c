// Package jsonloss finds what encoding/json loses without an error: the content of a value that has no exported
// fields, such as most errors, the bytes of a string that are not UTF-8, and the digits of a large integer that is
// decoded into an interface.
//
// Each check first looks at the JSON, and inspects the Go value only if the JSON shows that something may be lost.
// Types with their own methods for JSON or text are not inspected. All functions are pure.
package jsonloss
