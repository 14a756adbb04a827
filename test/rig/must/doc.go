// Package must ends a test when a step of it fails, or when a condition does not come true in time.
package must
