// Package sleep has waits and periodic loops that stop when a context ends.
package sleep
