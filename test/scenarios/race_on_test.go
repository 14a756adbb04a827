//go:build race

package scenarios_test

import "testing"

// TestModel cannot run under the race detector, which remembers every stack that it sees and
// crashes after some hundred thousand goroutines in bubbles. One round can.
func TestOneRoundOfTheModel(t *testing.T) { playRound(t, newRound(1, modelQuiesces, nil)) }
