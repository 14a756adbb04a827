// Package durable writes files atomically and durably: after a crash a file has its old or its new
// content, never a mix. It also removes the temporary files of a process that was killed.
package durable
