// Package mounts gives a test real mounts: a folder on top of another, and a file system on a loop
// [Device], whose bits can flip below the kernel's cache. It needs Linux and root. [Isolate] keeps the
// mounts from outliving the test's process.
package mounts
