// Package diskread reads a replica's files as its disk has them. The kernel's cache keeps good bytes that
// the disk has lost since, and only a reboot would show that.
//
// It also tells a bad block from a volume that has failed. Both answer a read with an I/O error, but only
// the first is damage.
package diskread
