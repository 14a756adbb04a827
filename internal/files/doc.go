// Package files groups the packages that read and write files:
//
//   - input reads what users give, as they save it.
//   - durable writes files that survive a crash.
//   - filecall bounds the wait for a file system that hangs.
package files
