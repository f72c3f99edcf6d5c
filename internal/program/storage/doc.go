// Package storage describes where an instance keeps its jobs, for the command `backup`. It links no database
// driver, because the package control uses it in programs that bring their own.
package storage
