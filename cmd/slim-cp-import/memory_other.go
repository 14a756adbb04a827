//go:build !linux

package main

// limitMemory does nothing: only Linux applies the limit to mapped memory.
func limitMemory() error { return nil }
