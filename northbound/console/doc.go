// Package console is the web console: its files, which are part of the binary, and the
// read-only JSON API behind them. Package admin decides who may read it.
//
// The page polls every second instead of keeping a request open, since the admin listener allows few
// connections. Answers come from the replica's own copy of the state, so they need no leader. Their
// size is bounded, and few queries run at a time: many browsers cost no more than one that polls
// without a pause.
//
// The API serves the page alone, and may change with every version.
//
// The console shows one replica's own copy of the state. It calls the fleet's state unknown if that
// replica has no leader, is not up to date, or is silent for 4 s. A hub's role on the map follows from the
// routes, so it is also right in an idle fleet.
package console
