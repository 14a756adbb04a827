package dial

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/sleep"
)

func TestRace(t *testing.T) {
	// A route refuses until it is open, and then connects after a delay.
	type timing struct{ opens, delay time.Duration }
	silent, closed := timing{delay: time.Hour}, timing{opens: time.Hour}
	for name, c := range map[string]struct {
		direct, proxy timing
		want          string
		after         time.Duration
	}{
		"direct is slower":        {timing{delay: time.Second}, timing{}, "direct", time.Second},
		"direct is refused":       {closed, timing{}, "proxy", 0},
		"direct is dropped":       {silent, timing{}, "proxy", directHeadStart},
		"direct is late":          {timing{delay: 5 * time.Second}, closed, "direct", 5 * time.Second},
		"the replica restarts":    {timing{opens: time.Second}, silent, "direct", time.Second},
		"both refuse":             {closed, closed, "direct: refused; proxy: refused", 0},
		"only the proxy says why": {silent, closed, "direct: no answer; proxy: refused", raceTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			timed := func(name string, is timing) dialRoute {
				return dialRoute{name, func(ctx context.Context) (*grpc.ClientConn, error) {
					if time.Since(began) < is.opens {
						return nil, errors.New("refused")
					}
					sleep.For(ctx, is.delay)
					return nil, ctx.Err()
				}}
			}
			_, got, err := race(t.Context(), []dialRoute{timed("direct", c.direct), timed("proxy", c.proxy)}, directHeadStart)
			if got += status.Convert(err).Message(); got != c.want || time.Since(began) != c.after {
				t.Errorf("%s: %q after %v", name, got, time.Since(began))
			}
		})
	}
}
