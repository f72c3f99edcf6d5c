// Package localdata finds unfinished jobs in data directories that an instance no longer uses, and moves
// their records to another job store. Package messages moves their messages.
package localdata
