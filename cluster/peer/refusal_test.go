package peer

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAPortThatRefusesEverywhereCountsAsGone(t *testing.T) {
	port := &Port{options: Options{Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
		switch address {
		case "open":
			near, _ := net.Pipe()
			return near, nil
		case "refusing":
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		case "unknown":
			return nil, &net.DNSError{IsNotFound: true}
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}}}
	synctest.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			addresses []string
			want      bool
		}{
			{[]string{"refusing"}, true},
			{[]string{"unknown", "refusing"}, true},
			{[]string{"refusing", "open"}, false},
			{[]string{"refusing", "silent"}, false},
			{[]string{"unknown"}, false},
			{nil, false},
		} {
			if got := port.Refuses(t.Context(), "a", test.addresses); got != test.want {
				t.Errorf("%v: refuses is %v", test.addresses, got)
			}
		}
	})
}

func TestASilentAddressLeavesTimeToDialAnother(t *testing.T) {
	port := &Port{options: Options{Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}}}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if accepts := port.Accepts(ctx, "silent"); accepts || time.Since(began) > time.Second/2 {
			t.Errorf("accepts is %v after %v", accepts, time.Since(began))
		}
	})
}
