// Package logging is the log of a replica: text or JSON, a level that can change, repeats
// that are counted, and the last lines for operators. No line waits for its reader.
package logging
