// Package backup keeps the copies of a replica's state that the schedule's files do not give: it uploads
// the state to a bucket, and saves the state that a restore replaces.
//
// The directory and the storage may hang for ever. No caller waits for either without a bound, and
// neither depends on the other.
package backup
