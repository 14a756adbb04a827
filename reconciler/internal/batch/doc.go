// Package batch tracks the dirty names of one node, whose routes its driver has to compare with the state.
//
// Names that become dirty while a batch is open wait for the next batch. At its end a batch confirms a
// log index: the node has every route that was wanted at that index. Every batch ends, so this index
// advances however busy the fleet is (protocol C8).
//
// A driver marks names dirty, starts a batch, compares the remaining names in steps, and closes the
// batch. The results of those steps decide whether the batch may confirm its index.
package batch
