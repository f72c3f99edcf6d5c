// Package filesys is the part of a file system that durable storage needs, as an interface. [OS] is the real one.
// Tests use internal/test/simdisk instead, which can fail any operation and lose power.
//
// Every method blocks until the operating system has answered. The caller closes what it opens.
package filesys
