// Package health turns what replicas say of themselves into verdicts with a reason. It calls nobody and
// reads no clock: the replica that has polled the others passes in what it knows.
package health
