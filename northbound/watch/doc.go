// Package watch turns the changes of the state into events, and keeps the latest ones for watchers and
// for the console. It also keeps the last hour's losses of links.
//
// One goroutine reads the change feed into a shared history. A watcher has only a position in it, so a
// slow watcher delays nobody: it falls out of the history and gets ErrTooOld.
//
// An event is the state of an object at a log index, not a transition. Each replica splits the log into
// batches in its own way, yet a watcher may resume on any replica: see batchPart.unchangedEvents.
package watch
