package server

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/config"
	controlplanepb "github.com/slim-cp/slim-cp/proto/controlplane/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// reloadable is a replica whose file a test changes.
type reloadable struct {
	*Server
	t       *testing.T
	file    string
	hangups chan os.Signal
	log     *printed
}

func startReloadable(t *testing.T, yaml string) *reloadable {
	t.Helper()
	r := &reloadable{t: t, file: filepath.Join(t.TempDir(), "slim-cp.yaml"), hangups: make(chan os.Signal), log: &printed{}}
	r.write(yaml)
	read := func() (*config.Config, error) { return config.Load(t.Context(), r.file) }
	settings, err := read()
	if err != nil {
		t.Fatal(err)
	}
	r.Server = New(Options{Config: settings, Reload: read, Hangups: r.hangups, Version: testVersion, Logger: hclog.New(&hclog.LoggerOptions{Output: r.log})})
	if err := r.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
		defer cancel()
		_ = r.Kill(ctx)
	})
	return r
}

func (r *reloadable) write(yaml string) {
	r.t.Helper()
	if err := os.WriteFile(r.file+".new", []byte(yaml), 0o600); err != nil {
		r.t.Fatal(err)
	}
	if err := os.Rename(r.file+".new", r.file); err != nil {
		r.t.Fatal(err)
	}
}

// reload returns when the replica has read a file: it takes the second signal only then.
func (r *reloadable) reload(yaml string) {
	r.t.Helper()
	r.write(yaml)
	r.hangups <- syscall.SIGHUP
	r.hangups <- syscall.SIGHUP
}

// withRoles is a replica that knows its operators ada and joe by their certificates.
type withRoles struct {
	*reloadable
	authority *authority.Authority
	adminPort int
	fileWith  func(roles string) string
	ada, joe  *grpc.ClientConn
}

func startWithRoles(t *testing.T, roles, more string) *withRoles {
	t.Helper()
	w := &withRoles{authority: authority.New(t), adminPort: process.FreePort(t)}
	source, north, south := w.authority.Issue(t, "cp"), fmt.Sprintf("127.0.0.1:%d", process.FreePort(t)), process.FreePort(t)
	w.fileWith = func(roles string) string {
		return fmt.Sprintf(`
northbound: {endpoint: %q, tls: {source: %s, client_ca: {type: file, path: %q}}, %s}
southbound: {endpoint: "127.0.0.1:%d", tls: {insecure: true}}
admin: {endpoint: "127.0.0.1:%d"}
%s`, north, source, w.authority.CA(), roles, south, w.adminPort, more)
	}
	w.reloadable = startReloadable(t, w.fileWith(roles))
	connect := func(name string) *grpc.ClientConn {
		w.authority.Issue(t, name)
		conn, err := grpc.NewClient(north, grpc.WithTransportCredentials(credentials.NewTLS(w.authority.Client(t, name))))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	w.ada, w.joe = connect("ada"), connect("joe")
	return w
}

// want checks joe's role on his open connection, and at the console.
func (w *withRoles) want(when, role string) {
	w.t.Helper()
	answer, err := slimcppb.NewAccessServiceClient(w.joe).WhoAmI(w.t.Context(), &slimcppb.WhoAmIRequest{})
	if answer.GetRole() != role {
		w.t.Errorf("%s: joe has the role %q, want %s (%v)", when, answer.GetRole(), role, err)
	}
	got := statusOf(w.t, w.authority.Client(w.t, "joe"), "", fmt.Sprintf("127.0.0.1:%d/console/api/nodes", w.adminPort))
	if (got == http.StatusForbidden) != (role == "none") {
		w.t.Errorf("%s: the console answers joe with %d", when, got)
	}
}

const (
	joeReads = "roles: {admin: {names: [ada]}, reader: {names: [joe]}}"
	onlyAda  = "roles: {admin: {names: [ada]}}"
)

// The replica is no member of a cluster, so it has no leader.
func TestRolesAreReloadedWithoutALeader(t *testing.T) {
	w := startWithRoles(t, "", fmt.Sprintf(`cluster: {name: cp-1, data_dir: %q, endpoint: "127.0.0.1:%d", insecure: true}`, t.TempDir(), process.FreePort(t)))
	w.want("without roles", "admin")
	w.reload(w.fileWith(joeReads))
	w.want("with the first roles", "reader")
	w.reload(w.fileWith(onlyAda))
	w.want("when he is removed", "none")
	w.reload(w.fileWith("roles: {reader: {names: [joe]}, boss: {}}"))
	w.want("after a bad file", "none")
	w.reload("")
	w.want("after an empty file", "none")
	w.reload(w.fileWith(""))
	w.want("without roles again", "admin")
}

func TestRolesThatComeBackAreNoted(t *testing.T) {
	roles := func(role string, names ...string) map[string]config.Role {
		return map[string]config.Role{role: {Names: names}}
	}
	ada, both := roles("admin", "ada"), roles("admin", "ada", "joe")
	for name, test := range map[string]struct {
		files []map[string]config.Role
		noted bool
	}{
		"the first roles":         {[]map[string]config.Role{nil, ada}, false},
		"a new administrator":     {[]map[string]config.Role{nil, ada, both}, false},
		"a removed one is back":   {[]map[string]config.Role{both, ada, both}, true},
		"a reader is promoted":    {[]map[string]config.Role{roles("reader", "joe"), both}, false},
		"a demoted one is back":   {[]map[string]config.Role{both, roles("reader", "joe"), both}, true},
		"he is removed once more": {[]map[string]config.Role{both, ada, both, ada}, false},
		"all roles are gone":      {[]map[string]config.Role{ada, nil}, true},
		"and are put back":        {[]map[string]config.Role{ada, nil, ada}, false},
	} {
		var returned regrantedRoles
		now := time.Now()
		for i, file := range test.files[1:] {
			returned.recordReload(test.files[i], file, now)
		}
		if note := returned.statusNote("northbound", now); (note != "") != test.noted {
			t.Errorf("%s: the note is %q", name, note)
		}
		if note := returned.statusNote("northbound", now.Add(regrantNoteDuration+time.Second)); note != "" {
			t.Errorf("%s: a day later the note is %q", name, note)
		}
	}
}

func TestStatusTellsOfAnOlderFilesRoles(t *testing.T) {
	w := startWithRoles(t, joeReads, "")
	until(t, "nodes are let in", w.Serving)
	w.reload(w.fileWith(onlyAda))
	w.wantNote("when joe is removed", "")
	w.reload(w.fileWith(joeReads))
	w.wantNote("with the older file", "has given back a role")
}

func TestLostRolesEndCallsUnderWay(t *testing.T) {
	w := startWithRoles(t, "", "")
	until(t, "nodes are let in", w.Serving)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	watch, err := slimcppb.NewMonitorServiceClient(w.joe).Watch(ctx, &slimcppb.WatchRequest{})
	if err == nil {
		_, err = watch.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	logs, err := slimcppb.NewMonitorServiceClient(w.joe).Logs(ctx, &slimcppb.LogsRequest{})
	if err == nil {
		_, err = logs.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	change, err := w.joe.NewStream(ctx, &grpc.StreamDesc{}, controlplanepb.ControlPlaneService_AddSegment_FullMethodName)
	if err != nil {
		t.Fatal(err)
	}
	w.want("at first", "admin")

	w.reload(w.fileWith(joeReads))
	if err := endOf(logs); status.Code(err) != codes.PermissionDenied {
		t.Errorf("the log of a reader ends with %v", err)
	}
	_ = change.SendMsg(&controlplanepb.AddSegmentRequest{Name: "late"}) // RecvMsg has the reason of a failure.
	if err := change.RecvMsg(&controlplanepb.AddSegmentResponse{}); status.Code(err) != codes.PermissionDenied {
		t.Errorf("a change that was opened before ends with %v", err)
	}
	if _, err := controlplanepb.NewControlPlaneServiceClient(w.ada).AddSegment(ctx, &controlplanepb.AddSegmentRequest{Name: "s"}); err != nil {
		t.Fatal(err)
	}
	for index, seen := w.store.View().Index(), uint64(0); seen < index; {
		answer, err := watch.Recv()
		if err != nil {
			t.Fatalf("the watch of a reader ends with %v", err)
		}
		seen = answer.GetIndex()
	}

	w.reload(w.fileWith(onlyAda))
	if err := endOf(watch); status.Code(err) != codes.PermissionDenied {
		t.Errorf("the watch of a removed operator ends with %v", err)
	}
}

func endOf[T any](stream grpc.ServerStreamingClient[T]) error {
	for {
		if _, err := stream.Recv(); err != nil {
			return err
		}
	}
}

func TestRolesForOtherCallersWaitForARestart(t *testing.T) {
	listener := func(keys string) *config.Config {
		settings, err := config.Parse("x.yaml", []byte(`northbound: {endpoint: "127.0.0.1:1", tls: {insecure: true}, `+keys+"}"))
		if err != nil {
			t.Fatal(err)
		}
		return settings
	}
	const both, one = "auth: {type: basic, users: {ada: a, joe: j}}, ", "auth: {type: basic, users: {ada: a}}, "
	running := listener(both + joeReads).Northbound[0]
	for keys, taken := range map[string]bool{
		both:          true,
		one + onlyAda: true,
		one:           false, // Until a restart joe could log in, and every user would be an administrator.
		"":            false,
		"auth: {type: oidc, issuer_url: 'https://a.example', audience: a}, " + onlyAda: false,
	} {
		if _, obstacle := reloadableRoles(running, listener(keys)); (obstacle == "") != taken {
			t.Errorf("%s: the obstacle is %q", keys, obstacle)
		}
	}
}

func TestRolesThatMeanTheSameHaveOneDigest(t *testing.T) {
	type roles = map[string]config.Role
	digest := rolesDigest(roles{"admin": {Names: []string{"ada", "bob"}}})
	if other := rolesDigest(roles{"admin": {Names: []string{"bob", "ada"}}, "reader": {Names: []string{"ada"}}}); other != digest {
		t.Errorf("the digests are %s and %s", digest, other)
	}
	for _, other := range []roles{
		nil,
		{"admin": {Names: []string{"ada"}}, "reader": {Names: []string{"bob"}}},
		{"admin": {Names: []string{"ada"}, Claims: map[string][]string{"": {"bob"}}}},
	} {
		if rolesDigest(other) == digest {
			t.Errorf("%v has the same digest", other)
		}
	}
}
