// Package durable writes files atomically and durably: after a crash a file has its old or its new
// content, never a mix.
package durable
