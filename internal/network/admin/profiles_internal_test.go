package admin

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// slowCaller takes a minute for whatever it is sent.
type slowCaller struct{ *httptest.ResponseRecorder }

func (c slowCaller) Write(p []byte) (int, error) {
	<-time.After(time.Minute)
	return c.ResponseRecorder.Write(p)
}

// A caller that reads its profile slowly keeps others from theirs for seconds, not for
// ten times as long.
func TestPauseBehindASlowCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux := http.NewServeMux()
		registerProfiles(mux)
		ask := func() *httptest.ResponseRecorder {
			answer := httptest.NewRecorder()
			mux.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/heap", nil))
			return answer
		}
		mux.ServeHTTP(slowCaller{httptest.NewRecorder()}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/heap", nil))
		refused := ask()
		seconds, err := strconv.Atoi(refused.Header().Get("Retry-After"))
		if wait := time.Duration(seconds) * time.Second; refused.Code != http.StatusServiceUnavailable || err != nil || wait < maxPause || wait > maxPause+time.Second {
			t.Errorf("right behind: %d, retry after %s, %v", refused.Code, wait, err)
		}
		<-time.After(maxPause)
		if answer := ask(); answer.Code != http.StatusOK {
			t.Errorf("later: %d %s", answer.Code, answer.Body)
		}
	})
}
