package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// A transfer only ever raises the election timeout, and does not make a replica stand for election
// that cannot write its log.
func TestElectionTimeoutOfATransfer(t *testing.T) {
	const usual = 500 * time.Millisecond
	for name, c := range map[string]struct {
		before, roundTrip, write, during, after time.Duration
		logFailsMeanwhile                       bool
	}{
		"a near target":           {before: usual, roundTrip: time.Millisecond, during: usual, after: usual},
		"a distant target":        {before: usual, roundTrip: 125 * time.Millisecond, during: time.Second, after: usual},
		"a slow disk":             {before: usual, write: 500 * time.Millisecond, during: 1500 * time.Millisecond, after: usual},
		"a slow answer":           {before: usual, roundTrip: time.Second, during: 2 * time.Second, after: usual},
		"the log failed before":   {before: neverTimeout, roundTrip: 125 * time.Millisecond, during: neverTimeout, after: neverTimeout},
		"the log fails meanwhile": {before: usual, roundTrip: 125 * time.Millisecond, during: time.Second, after: neverTimeout, logFailsMeanwhile: true},
	} {
		t.Run(name, func(t *testing.T) {
			config := raft.ReloadableConfig{ElectionTimeout: c.before}
			m := &membership{
				options: Options{Timings: Timings{Election: usual}},
				reloadRaft: func(change func(*raft.ReloadableConfig)) error {
					change(&config)
					return nil
				},
			}
			restore := m.extendElectionTimeout(c.roundTrip, c.write)
			if config.ElectionTimeout != c.during {
				t.Errorf("during the transfer it is %s, want %s", config.ElectionTimeout, c.during)
			}
			if c.logFailsMeanwhile {
				config.ElectionTimeout = neverTimeout
			}
			restore()
			if config.ElectionTimeout != c.after {
				t.Errorf("after the transfer it is %s, want %s", config.ElectionTimeout, c.after)
			}
		})
	}
}
