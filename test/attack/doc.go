// Package attack attacks the ports of running replicas. Each attack is one test with its
// bound: others are served in time, memory stays bounded, and nothing is accepted that
// should not be. Attacks are bounded in connections and time, and go only to replicas that
// the test has started on 127.0.0.1.
//
// "make attack" runs them, and prints latencies.
package attack
