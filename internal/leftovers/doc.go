// Package leftovers removes the temporary files of a process that was killed.
package leftovers
