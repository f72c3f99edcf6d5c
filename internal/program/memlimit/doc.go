// Package memlimit tells Go's garbage collector how much memory the program may use. Without that, the heap
// grows to twice its live size, even if the container is then killed.
//
// The program calls [Set] once at its start. It blocks only to read a few files of the kernel.
package memlimit
