// Package backup keeps copies of a replica's state: it saves files on a schedule and removes the oldest,
// uploads the state to a bucket, and saves the state that a restore replaces. Package bucket talks to the storage.
//
// The directory and the storage may hang for ever. No caller waits for either without a bound, and
// neither depends on the other.
package backup
