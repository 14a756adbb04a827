// Package batch has the names whose routes a driver compares.
//
// Names that are marked while a batch is worked off wait for the next batch. So every batch ends, and the
// index that it confirms advances, however busy the fleet is (protocol C8).
//
// A driver marks names, starts a batch, compares its rest in steps, and closes it. What the steps have found
// decides whether the batch may confirm its index.
package batch
