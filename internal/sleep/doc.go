// Package sleep has waits, back-offs and periodic loops that stop when a context ends.
package sleep
