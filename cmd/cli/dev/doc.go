// Package dev runs a local cluster for experiments: three replicas as child processes on loopback, one
// address for nodes and one for the console in front of them, and a simulated fleet with sidecars.
package dev
