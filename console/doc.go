// Package console is the web console: its files, which are part of the binary, and the
// read-only JSON API behind them. Package admin decides who may read it.
//
// The page asks every second instead of holding a connection, since the admin listener has
// few. Answers come from the replica's own copy of the state, so they need no leader. They
// are bounded, and callers take turns: many browsers cost no more than one that never rests.
//
// The API serves the page alone, and may change with every version.
package console
