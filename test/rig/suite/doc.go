// Package suite lets a test say in which runs it takes part. A test without such a call
// takes part in all: "make test-short", "make test", "make test-long" and "make test-race".
package suite
