// Package blocking lets a command end while its work is blocked in the kernel, where no context reaches it.
package blocking
