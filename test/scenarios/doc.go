// Package scenarios tests the reconciler by what simulated nodes are sent and which of their messages
// arrive. Each test runs a fleet of package world in fake time. The files named model_*_test.go
// have the random models, which "make models" runs with new seeds.
package scenarios
