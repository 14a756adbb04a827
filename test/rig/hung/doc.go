// Package hung makes files hang, as on a network share without a server, until a test ends.
package hung
