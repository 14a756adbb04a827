package auth

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestSoonIsAMonthOrAQuarterOfTheLife(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for life, notice := range map[time.Duration]time.Duration{3650 * day: 30 * day, 365 * day: 30 * day, 80 * day: 20 * day, time.Hour: 15 * time.Minute} {
		for left, want := range map[time.Duration]bool{notice + time.Second: false, notice - time.Second: true, -time.Second: true} {
			if got := ExpiresSoon(&x509.Certificate{NotBefore: now.Add(left - life), NotAfter: now.Add(left)}, now); got != want {
				t.Errorf("%v before the end of %v: %v", left, life, got)
			}
		}
	}
}
