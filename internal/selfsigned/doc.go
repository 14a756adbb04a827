// Package selfsigned makes a private authority with its certificates, for programs on one machine.
package selfsigned
