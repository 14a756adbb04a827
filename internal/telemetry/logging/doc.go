// Package logging implements a replica's log: text or JSON output, a level that can change at run time,
// rate limits on repeated lines, and a buffer of recent lines for operators. Logging never blocks on a
// slow reader.
package logging
