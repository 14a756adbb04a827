// Package selfsigned creates a private CA and certificates signed by it, for programs on one machine.
package selfsigned
