// Package statetest builds small states, so that each part of the reconciler can be tested alone.
package statetest
