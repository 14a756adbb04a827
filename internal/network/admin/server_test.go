package admin_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/slim-cp/slim-cp/internal/network/admin"
	"github.com/slim-cp/slim-cp/test/rig/process"
	"github.com/slim-cp/slim-cp/test/rig/suite"
)

// fixture is a server whose checks can be set.
type fixture struct {
	*admin.Server
	t             *testing.T
	logins, ended atomic.Int64 // requests that needed a role

	mu     sync.Mutex
	checks []admin.Check
}

func (f *fixture) set(checks ...admin.Check) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.checks = checks
}

func (f *fixture) get() []admin.Check {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.checks
}

func listen(t *testing.T, network, address string) net.Listener {
	t.Helper()
	if network != "unix" {
		address = fmt.Sprintf("%s:%d", address, process.FreePort(t))
	}
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	return listener
}

func serve(t *testing.T, listener net.Listener, limit int, metrics prometheus.Gatherer) *fixture {
	t.Helper()
	f := &fixture{t: t}
	if metrics == nil {
		metrics = prometheus.NewRegistry()
	}
	f.Server = admin.Serve(listener, admin.Options{
		Live: f.get, Ready: f.get, Metrics: metrics, Logger: hclog.NewNullLogger(), Limit: limit,
		Console: http.NotFoundHandler(), ConsoleAPI: http.NotFoundHandler(),
		Authorize: func(r *http.Request, _ net.Addr, _ admin.Resource) *admin.Refusal {
			f.logins.Add(1)
			context.AfterFunc(r.Context(), func() { f.ended.Add(1) })
			if r.Header.Get("Authorization") == "slow" {
				<-r.Context().Done()
				return &admin.Refusal{Status: http.StatusServiceUnavailable}
			}
			return nil
		},
	})
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (f *fixture) ask(path string, headers ...string) (status int, text string) {
	f.t.Helper()
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, "http://"+f.Addr().String()+path, nil)
	if err != nil {
		f.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		if headers[i] == "Host" {
			request.Host = headers[i+1]
		} else {
			request.Header.Set(headers[i], headers[i+1])
		}
	}
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	response, err := client.Do(request)
	if err != nil {
		f.t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		f.t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

// answersOneOf reports whether one of some requests is answered well: any may make room
// for others.
func (f *fixture) answersOneOf(requests int, path string) bool {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	for range requests {
		response, err := client.Get("http://" + f.Addr().String() + path)
		if err != nil {
			continue
		}
		_, err = io.Copy(io.Discard, response.Body)
		_ = response.Body.Close()
		if err == nil && response.StatusCode == http.StatusOK {
			return true
		}
	}
	return false
}

func TestProbes(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	good := admin.Check{Name: "ping"}
	bad := admin.Check{Name: "leader", Problem: "no leader\n[+]leader ok"}
	optional := admin.Check{Name: "vote", Problem: "not yet", Optional: true}
	for _, c := range []struct {
		path   string
		checks []admin.Check
		status int
		text   string
	}{
		{"/readyz", []admin.Check{good}, 200, "ok"},
		{"/livez?verbose", []admin.Check{good}, 200, "[+]ping ok\nlivez check passed\n"},
		{"/readyz", []admin.Check{good, bad}, 503, "[+]ping ok\n[-]leader failed: no leader [+]leader ok\nreadyz check failed\n"},
		{"/readyz?exclude=leader", []admin.Check{good, bad}, 200, "ok"},
		{"/readyz?exclude=leader&verbose", []admin.Check{good, bad}, 200, "[+]ping ok\n[+]leader excluded: ok\nreadyz check passed\n"},
		{"/readyz?exclude=leader&exclude=ping", []admin.Check{good, bad}, 200, "ok"},
		{
			"/readyz?exclude=leadr", []admin.Check{good}, 200,
			"[+]ping ok\nwarn: some health checks cannot be excluded: no matches for \"leadr\"\nreadyz check passed\n",
		},
		{
			"/readyz?exclude=a&exclude=b", []admin.Check{bad}, 503,
			"[-]leader failed: no leader [+]leader ok\nwarn: some health checks cannot be excluded: no matches for \"a\", \"b\"\nreadyz check failed\n",
		},
		{"/readyz?exclude=x" + strings.Repeat("&exclude=x", 64), []admin.Check{good}, 400, "too many names are excluded: at most 64 are accepted\n"},
		{"/readyz/leader", []admin.Check{good, bad}, 503, "[-]leader failed: no leader [+]leader ok\nleader check failed\n"},
		{"/readyz?verbose", []admin.Check{good, optional}, 200, "[+]ping ok\nreadyz check passed\n"},
		{"/readyz?include=vote", []admin.Check{good, optional}, 503, "[+]ping ok\n[-]vote failed: not yet\nreadyz check failed\n"},
		{"/readyz/vote", []admin.Check{good, optional}, 503, "[-]vote failed: not yet\nvote check failed\n"},
		{"/readyz/ping", []admin.Check{good, bad}, 200, "ok"},
		{"/readyz/nobody", []admin.Check{good, bad}, 404, "404 page not found\n"},
	} {
		f.set(c.checks...)
		if status, text := f.ask(c.path); status != c.status || text != c.text {
			t.Errorf("%s: %d %q, want %d %q", c.path, status, text, c.status, c.text)
		}
	}
}

// A page in a browser on this host may not read the port: neither by having its own
// name resolved to the address of the listener, nor by a request to another site.
func TestPagesOfOthersAreRefused(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	port := strings.TrimPrefix(f.Addr().String(), "127.0.0.1:")
	for host, want := range map[string]int{
		"localhost": 200, "LocalHost:" + port: 200, "localhost.": 200, "127.9.9.9": 200, "[::1]:" + port: 200, "[::ffff:127.0.0.1]": 200,
		"evil.example": 403, "evil.example:" + port: 403, "10.0.0.1": 403, "localhost.evil.example": 403, "0.0.0.0:" + port: 403, "127.0.0.1.evil.example": 403,
	} {
		if status, _ := f.ask("/livez", "Host", host); status != want {
			t.Errorf("Host %s: %d, want %d", host, status, want)
		}
	}
	for _, c := range []struct {
		name, value string
		want        int
	}{
		{"Sec-Fetch-Site", "cross-site", 403}, {"Sec-Fetch-Site", "same-site", 403}, {"Sec-Fetch-Site", "none", 200}, {"Sec-Fetch-Site", "same-origin", 200},
		{"Origin", "null", 403}, {"Origin", "http://" + f.Addr().String(), 403},
	} {
		for _, path := range []string{"/metrics", "/debug/pprof/cmdline"} {
			if status, _ := f.ask(path, c.name, c.value); status != c.want {
				t.Errorf("%s, %s %s: %d, want %d", path, c.name, c.value, status, c.want)
			}
		}
	}
	response, err := http.Post("http://"+f.Addr().String()+"/debug/pprof/symbol", "text/plain", strings.NewReader("x"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST: %s", response.Status)
	}
}

// Who asks without the HTTP of this century, as haproxy's check does, is answered.
func TestHostMayBeMissing(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	conn := dial(t, f)
	if _, err := io.WriteString(conn, "GET /livez HTTP/1.0\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || line != "HTTP/1.0 200 OK\r\n" {
		t.Errorf("%q, %v", line, err)
	}
}

func TestProfilesTakeAMinuteAtMost(t *testing.T) {
	local := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	for path, want := range map[string]int{
		"/debug/pprof/cmdline": 200, "/debug/pprof/profile?seconds=1": 200,
		"/debug/pprof/profile?seconds=61": 400, "/debug/pprof/trace?seconds=1e9": 400, "/debug/pprof/profile?seconds=NaN": 400, "/debug/pprof/heap?seconds=-1": 400,
		"/": 404, "/debug/vars": 404,
	} {
		if status, text := local.ask(path); status != want {
			t.Errorf("%s: %d %.200q, want %d", path, status, text, want)
		}
	}
}

func TestSlowLoginsKeepNoProbeOut(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 8, nil)
	for range 20 {
		f.begin("Host: localhost\r\nAuthorization: slow\r\n\r\n")
	}
	if status, text := f.ask("/livez"); status != 200 {
		t.Errorf("%d %s", status, text)
	}
}

// Profiles that are asked for one after the other, or for which the process stands
// still, do not hold up what else it does.
func TestProfilesAreBounded(t *testing.T) {
	suite.Slow(t)
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	begun := time.Now()
	made, refused := 0, 0
	for made < 4 {
		switch status, text := f.ask("/debug/pprof/heap?gc=1"); status {
		case http.StatusOK:
			made++
		case http.StatusServiceUnavailable:
			refused++
		default:
			t.Fatalf("%d %s", status, text)
		}
		if time.Since(begun) > time.Minute {
			t.Fatalf("%d profiles in a minute", made)
		}
	}
	if refused == 0 {
		t.Error("one profile after the other is made")
	}

	end, parked := make(chan struct{}), sync.WaitGroup{}
	for range 20_000 {
		parked.Go(func() { <-end })
	}
	await := func(path string, want int) {
		t.Helper()
		status, text := f.ask(path)
		for deadline := time.Now().Add(20 * time.Second); status == http.StatusServiceUnavailable && time.Now().Before(deadline); {
			status, text = f.ask(path)
		}
		if status != want {
			t.Errorf("%s: %d %.200s, want %d", path, status, text, want)
		}
	}
	await("/debug/pprof/goroutine?debug=02", http.StatusBadRequest)
	await("/debug/pprof/goroutine?debug=1", http.StatusOK)
	close(end)
	parked.Wait()
	await("/debug/pprof/goroutine?debug=2", http.StatusOK)
}

// On a Unix socket there is no browser, and any host will do.
func TestUnixSocket(t *testing.T) {
	path := t.TempDir() + "/admin.sock"
	serve(t, listen(t, "unix", path), 20, nil)
	client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
	defer client.CloseIdleConnections()
	for _, what := range []string{"/livez", "/debug/pprof/cmdline"} {
		response, err := client.Get("http://replica" + what)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", what, response.Status)
		}
	}
}

func dial(t *testing.T, f *fixture) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", f.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if err := conn.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
		t.Fatal(err)
	}
	if err := conn.SetDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return conn
}

// smallBuffers is a listener that holds little for callers that do not read.
type smallBuffers struct{ net.Listener }

func (l smallBuffers) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		err = tcp.SetWriteBuffer(4 << 10)
	}
	return conn, err
}

// Whoever opens many connections and says little, or reads nothing, keeps no probe out.
func TestManyConnectionsKeepNobodyOut(t *testing.T) {
	const limit = 8
	big := prometheus.NewRegistry()
	sizes := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "size", Help: strings.Repeat("x", 1<<15)}, []string{"n"})
	big.MustRegister(sizes)
	for i := range 8 {
		sizes.WithLabelValues(strings.Repeat(fmt.Sprint(i), 1<<15)).Set(1)
	}
	for name, begin := range map[string]string{
		"say nothing":  "",
		"say a byte":   "G",
		"read nothing": "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			f := serve(t, smallBuffers{listen(t, "tcp", "127.0.0.1")}, limit, big)
			for range 5 * limit {
				if _, err := io.WriteString(dial(t, f), begin); err != nil {
					t.Fatal(err)
				}
			}
			begun := time.Now()
			for range 3 {
				if !f.answersOneOf(3, "/livez") {
					t.Error("no probe is answered")
				}
			}
			if took := time.Since(begun); took > 8*time.Second { // an answer that nobody reads ends after 10 s
				t.Errorf("probes took %s", took)
			}
			if !f.answersOneOf(3, "/metrics") {
				t.Error("no scrape is answered")
			}
			if open := f.Connections().Counters().Open; open > limit {
				t.Errorf("%d connections are open, at most %d may be", open, limit)
			}
		})
	}
}

// answered reports whether a request on a connection is answered well.
func answered(conn net.Conn, path string) bool {
	if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		return false
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return false
	}
	_, err = io.Copy(io.Discard, response.Body)
	_ = response.Body.Close()
	return err == nil && response.StatusCode == http.StatusOK
}

// A connection that has got a profile makes room like any other.
func TestConnectionMakesRoomBehindItsProfile(t *testing.T) {
	const limit, kept = 4, 3
	f := serve(t, listen(t, "tcp", "127.0.0.1"), limit, nil)
	profiled := dial(t, f)
	if !answered(profiled, "/debug/pprof/cmdline") {
		t.Fatal("no profile")
	}
	oldest := dial(t, f)
	for range kept - 2 {
		dial(t, f)
	}
	if !answered(dial(t, f), "/livez") {
		t.Error("one more is not answered")
	}
	if answered(profiled, "/livez") || !answered(oldest, "/livez") {
		t.Error("a connection that is younger made room")
	}
}

func TestHeadersAreBounded(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	conn := dial(t, f)
	_, err := io.WriteString(conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Long: "+strings.Repeat("x", 16<<10)+"\r\n\r\n")
	if err == nil {
		var response *http.Response
		if response, err = http.ReadResponse(bufio.NewReader(conn), nil); err == nil && response.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
			t.Errorf("16 KiB of headers: %s", response.Status)
		}
	} // else it was closed while the rest was on its way
}

// stuckMetrics take until they are let go.
type stuckMetrics struct{ release chan struct{} }

func (stuckMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- prometheus.NewDesc("stuck", "", nil, nil)
}

func (s stuckMetrics) Collect(chan<- prometheus.Metric) { <-s.release }

func TestScrapesBehindAStuckOneEnd(t *testing.T) {
	suite.Slow(t)
	stuck := stuckMetrics{release: make(chan struct{})}
	registry := prometheus.NewRegistry()
	registry.MustRegister(stuck)
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 32, registry)
	var scrapes sync.WaitGroup
	for range 5 {
		scrapes.Go(func() {
			if status, _ := f.ask("/metrics"); status != http.StatusServiceUnavailable {
				t.Errorf("a scrape: %d", status)
			}
		})
	}
	if status, _ := f.ask("/livez"); status != http.StatusOK {
		t.Errorf("a probe beside the scrapes: %d", status)
	}
	scrapes.Wait()
	close(stuck.release)
}

// countedMetrics count how often they are collected.
type countedMetrics struct{ collected *atomic.Int64 }

func (countedMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- prometheus.NewDesc("counted", "", nil, nil)
}

func (m countedMetrics) Collect(chan<- prometheus.Metric) { m.collected.Add(1) }

// Many scrapes at once cost the process little more than one.
func TestScrapesShareWhatIsGathered(t *testing.T) {
	counted := countedMetrics{collected: &atomic.Int64{}}
	registry := prometheus.NewRegistry()
	registry.MustRegister(counted)
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 32, registry)
	begun := time.Now()
	var scrapers sync.WaitGroup
	for range 8 {
		scrapers.Go(func() {
			for range 10 {
				if status, text := f.ask("/metrics"); status != http.StatusOK {
					t.Errorf("a scrape among many: %d %s", status, text)
				}
			}
		})
	}
	scrapers.Wait()
	if most := 1 + int64(time.Since(begun)/(250*time.Millisecond)); counted.collected.Load() > most {
		t.Errorf("80 scrapes in %s gathered %d times, want at most %d", time.Since(begun), counted.collected.Load(), most)
	}
}

// The bytes after each request keep net/http from noticing that its connection was closed.
func TestQueuedScrapesKeepNoProbeOut(t *testing.T) {
	stuck, registry := stuckMetrics{release: make(chan struct{})}, prometheus.NewRegistry()
	registry.MustRegister(stuck)
	defer close(stuck.release)
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 8, registry)
	probe, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", f.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer probe.Close()
	for range 20 {
		f.begin("Host: localhost\r\n\r\n" + strings.Repeat("x", 9000))
		if !answered(probe, "/livez") {
			t.Fatal("the probe has lost its connection")
		}
	}
	f.until("the scrapes of closed connections end", func() bool { return f.ended.Load() >= 12 })
}

// begin asks for metrics on a new connection, and returns when the server has the request.
func (f *fixture) begin(rest string) {
	before := f.logins.Load()
	fmt.Fprint(dial(f.t, f), "GET /metrics HTTP/1.1\r\n"+rest)
	f.until("the request is read", func() bool { return f.logins.Load() > before })
}

func (f *fixture) until(what string, holds func() bool) {
	for deadline := time.Now().Add(4 * time.Second); !holds(); <-time.After(time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatal("not in time: " + what)
		}
	}
}

func TestOtherSitesMayLinkToTheConsoleButNotReadIt(t *testing.T) {
	f := serve(t, listen(t, "tcp", "127.0.0.1"), 20, nil)
	for path, refused := range map[string]bool{"/": false, "/console": false, "/console/": false, "/console/api/nodes": true} {
		if status, _ := f.ask(path, "Sec-Fetch-Site", "cross-site"); (status == http.StatusForbidden) != refused {
			t.Errorf("%s: %d", path, status)
		}
	}
}
