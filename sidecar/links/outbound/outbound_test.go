package outbound

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
	"github.com/slim-cp/slim-cp/southbound/linkkey"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	hub, password = "hub.test:443", "s3cret"
	unreachable   = "Connection failed: configuration error"
	patience      = 10 * time.Second
)

// serve has a function handle each connection to a new port, and returns its address.
func serve(t *testing.T, handle func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", process.Loopback(process.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go handle(conn)
		}
	}()
	return listener.Addr().String()
}

func startHub(t *testing.T) string {
	t.Helper()
	key, err := linkkey.Derive("hub", []byte("a secret"))
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := key.Certificate("hub.test")
	if err != nil {
		t.Fatal(err)
	}
	return serve(t, func(conn net.Conn) {
		defer conn.Close()
		_, _ = io.Copy(io.Discard, tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{certificate}}))
	})
}

// startProxy leads only to the hub, and only with a login.
func startProxy(t *testing.T) string {
	t.Helper()
	behind := startHub(t)
	return serve(t, func(conn net.Conn) {
		defer conn.Close()
		switch request, err := http.ReadRequest(bufio.NewReader(conn)); {
		case err != nil:
		case request.Header.Get("Proxy-Authorization") != dial.BasicAuthHeader("site", password):
			refuse(conn, http.StatusProxyAuthRequired)
		case request.Host != hub:
			refuse(conn, http.StatusForbidden)
		default:
			if far, err := net.Dial("tcp", behind); err == nil && writeStatus(conn, http.StatusOK) == nil {
				go func() { _, _ = io.Copy(far, conn); _ = far.Close() }()
				_, _ = io.Copy(conn, far)
			}
		}
	})
}

// newDials has no name server, and only these proxy variables.
func newDials(t *testing.T, tunnel bool, proxy, noProxy string) *Dials {
	t.Helper()
	for name, value := range map[string]string{"HTTPS_PROXY": proxy, "NO_PROXY": noProxy, "HTTP_PROXY": "", "ALL_PROXY": ""} {
		t.Setenv(name, value)
		t.Setenv(strings.ToLower(name), "")
	}
	d := New(Options{
		TunnelsDials: tunnel, TunnelAddress: "127.0.0.1:26360", Logger: hclog.NewNullLogger(),
		Resolver: &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("no name server")
		}},
	})
	t.Cleanup(d.Close)
	return d
}

func TestProbeNamesTheStepThatFails(t *testing.T) {
	proxy, direct, plain := startProxy(t), startHub(t), serve(t, func(conn net.Conn) { _ = conn.Close() })
	login := func(password string) string { return "http://site:" + password + "@" + proxy }
	closed := process.Loopback(process.FreePort(t))
	for name, c := range map[string]struct {
		tunnel                  bool
		proxy, noProxy, address string
		kind                    dialfailure.Kind
		detail                  string
	}{
		"a hub":                          {address: direct},
		"an unknown name":                {address: hub, kind: dialfailure.Lookup, detail: "hub.test"},
		"a closed port":                  {address: closed, kind: dialfailure.Closed, detail: closed},
		"a port that ends the handshake": {address: plain, kind: dialfailure.Handshake},
		"a login that the node drops":    {proxy: login(password), address: hub, kind: dialfailure.ProxyLogin, detail: "drops"},
		"the same with the tunnel":       {tunnel: true, proxy: login(password), address: hub},
		"a wrong login":                  {tunnel: true, proxy: login("not-" + password), address: hub, kind: dialfailure.ProxyLogin, detail: "not accepted"},
		"no login":                       {proxy: proxy, address: hub, kind: dialfailure.ProxyLogin, detail: "has none"},
		"a host that the proxy bars":     {tunnel: true, proxy: login(password), address: "x.test:1", kind: dialfailure.ProxyFails, detail: "403"},
		"a proxy that is down":           {proxy: closed, address: hub, kind: dialfailure.ProxyFails, detail: closed},
		"a proxy of another kind":        {proxy: "socks5://site:" + password + "@" + proxy, address: hub, kind: dialfailure.ProxyFails, detail: "URL"},
		"an exception with a star":       {proxy: proxy, noProxy: "*.test", address: hub, kind: dialfailure.NoProxyIgnored},
		"which the tunnel obeys":         {tunnel: true, proxy: proxy, noProxy: "*.test", address: hub, kind: dialfailure.Lookup},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			got := &dialfailure.Failure{}
			errors.As(newDials(t, c.tunnel, c.proxy, c.noProxy).Probe(ctx, "https://"+c.address), &got)
			if got.Kind != c.kind || !strings.Contains(got.Detail, c.detail) || strings.Contains(got.Detail, password) {
				t.Errorf("got %q, want %q with %q", got, c.kind, c.detail)
			}
		})
	}
}

func dialOf(endpoint string, fullState bool) *controllerpb.ConfigurationCommand {
	config := fmt.Sprintf(`{"endpoint":%q,"connect_timeout":"8s"}`, endpoint)
	return &controllerpb.ConfigurationCommand{
		Reconcile: fullState, ConnectionsToCreate: []*controllerpb.Connection{{LinkId: "link", ConfigData: config}},
	}
}

// dialled passes a dial and the node's answer, waits for the probes, and returns the answer as the leader gets it.
func (d *Dials) dialled(command *controllerpb.ConfigurationCommand, nodeError string) string {
	d.ObserveCommand(command)
	d.running.Wait()
	status := &controllerpb.ConnectionAck{LinkId: "link", ErrorMsg: nodeError}
	d.AnnotateAck(&controllerpb.ConfigurationCommandAck{ConnectionsStatus: []*controllerpb.ConnectionAck{status}})
	d.running.Wait()
	return status.GetErrorMsg()
}

func TestAnswersToFailedDialsGetTheStep(t *testing.T) {
	d, reached := newDials(t, false, "", ""), "https://"+startHub(t)
	for i, step := range []struct {
		endpoint, nodeError string
		fullState           bool
		want                dialfailure.Kind
	}{
		{endpoint: "https://" + hub, nodeError: unreachable}, // A detour waits for this answer.
		{endpoint: "https://" + hub, nodeError: unreachable, want: dialfailure.Lookup},
		{endpoint: "https://" + hub, nodeError: unreachable, fullState: true},
		{endpoint: "https://" + hub, nodeError: "Connection failed: grpc error"},
		{endpoint: "https://" + hub, nodeError: unreachable},
		{endpoint: reached, nodeError: unreachable},
		{endpoint: reached, nodeError: unreachable, want: dialfailure.OnlyNodeFails},
	} {
		got := d.dialled(dialOf(step.endpoint, step.fullState), step.nodeError)
		if cause, _ := dialfailure.Read(got, dialfailure.Unknown); cause.Kind != step.want || !strings.HasPrefix(got, step.nodeError) {
			t.Errorf("dial %d: the answer is %q, want %q", i, got, step.want)
		}
	}
}

func TestFailedDialIsReportedUntilItSucceedsOrIsOld(t *testing.T) {
	d := newDials(t, false, "", "")
	fail := func() {
		t.Helper()
		d.dialled(dialOf("https://"+hub, false), unreachable)
		d.dialled(dialOf("https://"+hub, false), unreachable)
		if got := d.Failures(); len(got) != 1 || got[0].Address != hub || !strings.Contains(got[0].Message, "lookup") {
			t.Fatalf("the failures are %v", got)
		}
	}
	fail()
	d.AnnotateAck(&controllerpb.ConfigurationCommandAck{ConnectionsStatus: []*controllerpb.ConnectionAck{{LinkId: "link", Success: true}}})
	if got := d.Failures(); len(got) > 0 {
		t.Errorf("after a success the failures are %v", got)
	}
	fail()
	d.failureByAddress[hub] = Failure{Address: hub, at: time.Now().Add(-failureIsRecentFor - time.Second)}
	if got := d.Failures(); len(got) > 0 {
		t.Errorf("later the failures are %v", got)
	}
}

func TestProbeThatOutlastsTheNodesTimeoutShowsASlowPath(t *testing.T) {
	slow := probeResult{took: 5 * time.Second}
	if first, later := slow.explainFailure(2*time.Second), slow.explainFailure(8*time.Second); first.Kind != dialfailure.Slow || later.Kind != dialfailure.OnlyNodeFails {
		t.Errorf("got %q and %q", first, later)
	}
}

func TestOnlyDeltasAreGivenTheTunnel(t *testing.T) {
	for _, tunnel := range []bool{false, true} {
		for _, fullState := range []bool{false, true} {
			command := dialOf("https://"+hub, fullState)
			newDials(t, tunnel, "", "").ObserveCommand(command)
			config := command.GetConnectionsToCreate()[0].GetConfigData()
			if strings.Contains(config, `"proxy":{"url":"http://127.0.0.1:26360"}`) != (tunnel && !fullState) || !strings.Contains(config, hub) {
				t.Errorf("tunnel %t, full state %t: %s", tunnel, fullState, config)
			}
		}
	}
}

func TestTunnelLeadsOnlyToTheNodesLinks(t *testing.T) {
	d := newDials(t, true, "http://site:"+password+"@"+startProxy(t), "")
	port := serve(t, func(conn net.Conn) {
		if other := d.InterceptConnect(conn); other != nil {
			_, _ = io.Copy(other, other)
		}
	})
	ask := func(request string) (net.Conn, string) {
		conn, err := net.Dial("tcp", port)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(patience))
		_, _ = io.WriteString(conn, request+"\r\n\r\n")
		line, _ := bufio.NewReader(conn).ReadString('\r')
		return conn, line
	}
	connect := func(address string) string { return "CONNECT " + address + " HTTP/1.1\r\nHost: " + address }
	d.ObserveCommand(dialOf("https://x.test:1", true))
	for request, want := range map[string]string{connect(hub): "403", connect("x.test:1"): "502", "COPY / HTTP/1.0": "400", "\x16TLS": "\x16TLS"} {
		if _, got := ask(request); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", request, got, want)
		}
	}
	d.ObserveCommand(dialOf("https://hub.test", true))
	conn, status := ask(connect(hub))
	link := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	if err := link.HandshakeContext(t.Context()); err != nil {
		t.Fatalf("after %q: %v", status, err)
	}
	d.Close()
	if _, err := io.ReadAll(link); isTimeout(err) {
		t.Error("the tunnel outlasts the sidecar")
	}
}

// A tunnel needs no proxy, so a failure keeps its cause. But if only the node was given a proxy's variables,
// the sidecar dials directly, and meets a firewall or a name server that is not at fault.
func TestTunnelWithoutAProxyIsNamed(t *testing.T) {
	closed := process.Loopback(process.FreePort(t))
	for name, c := range map[string]struct {
		tunnel, noted           bool
		proxy, noProxy, address string
		want                    dialfailure.Kind
	}{
		"a closed port":         {tunnel: true, address: closed, want: dialfailure.Closed, noted: true},
		"an unknown name":       {tunnel: true, address: hub, want: dialfailure.Lookup, noted: true},
		"a host that is exempt": {tunnel: true, proxy: closed, noProxy: "*.test", address: hub, want: dialfailure.Lookup},
		"a port without TLS":    {tunnel: true, address: serve(t, func(conn net.Conn) { _ = conn.Close() }), want: dialfailure.Handshake},
		"no tunnel":             {address: closed, want: dialfailure.Closed},
		"a host under .example": {address: "hub.example:443", want: dialfailure.Lookup},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDials(t, c.tunnel, c.proxy, c.noProxy)
			d.dialled(dialOf("https://"+c.address, false), unreachable)
			cause, message := dialfailure.Read(d.dialled(dialOf("https://"+c.address, false), unreachable), dialfailure.NoAnswer)
			if cause.Kind != c.want {
				t.Errorf("the link's message is %q, want %q", message, c.want)
			}
			if noted := cause.TunnelWithoutProxy; noted != c.noted {
				t.Errorf("the link's message %q notes the missing proxy: %t, want %t", message, noted, c.noted)
			}
		})
	}
}

// askForTunnel sends a node's CONNECT to the sidecar's port, and returns the connection and the status of the answer.
func askForTunnel(t *testing.T, d *Dials, address string) (net.Conn, int) {
	t.Helper()
	conn, err := net.Dial("tcp", serve(t, func(conn net.Conn) {
		if other := d.InterceptConnect(conn); other != nil {
			_ = other.Close()
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	_, _ = fmt.Fprintf(conn, "CONNECT %s HTTP/1.1\r\nHost: %[1]s\r\n\r\n", address)
	answer, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: http.MethodConnect}) //nolint:bodyclose // The body is the tunnel.
	if err != nil {
		t.Fatal(err)
	}
	return conn, answer.StatusCode
}

// The node's file can name the tunnel while the sidecar has none, as after a restart of only one of the two.
func TestDialThroughATunnelThatIsOffIsNamed(t *testing.T) {
	d, address := newDials(t, false, "", ""), startHub(t)
	for _, step := range []struct {
		asksFor string
		want    dialfailure.Kind
	}{{address, dialfailure.TunnelOff}, {"another.test:443", dialfailure.Refused}} {
		d.ObserveCommand(dialOf("https://"+address, true))
		if _, status := askForTunnel(t, d, step.asksFor); status != http.StatusForbidden {
			t.Errorf("the answer to CONNECT %s is %d", step.asksFor, status)
		}
		status := &controllerpb.ConnectionAck{LinkId: "link", ErrorMsg: unreachable}
		d.AnnotateAck(&controllerpb.ConfigurationCommandAck{ConnectionsStatus: []*controllerpb.ConnectionAck{status}})
		if cause, message := dialfailure.Read(status.GetErrorMsg(), dialfailure.Refused); cause.Kind != step.want {
			t.Errorf("after CONNECT %s, the link's message is %q, want %q", step.asksFor, message, step.want)
		}
	}
}

// A node drops the leading zeros of a port from its CONNECT.
func TestTunnelKnowsAPortByItsNumber(t *testing.T) {
	d, address := newDials(t, true, "", ""), startHub(t)
	d.ObserveCommand(dialOf("https://"+strings.Replace(address, ":", ":0", 1), true))
	if _, status := askForTunnel(t, d, address); status != http.StatusOK {
		t.Errorf("the answer to CONNECT is %d", status)
	}
}
