// Package watch turns the changes of the state into events, and keeps the latest ones for
// watchers and for the console. It also keeps the last hour's losses of links.
//
// One goroutine reads the change feed. Watchers share what it keeps and hold only a
// position, so a slow one delays nobody: it falls out of the history and gets ErrTooOld.
//
// An event is the state of an object at a log index, not a step. Replicas cut the log into
// different batches, yet a watcher may resume on any of them: see part.
package watch
