//go:build interop

package interop_test

import (
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/authority"
	"github.com/slim-cp/slim-cp/test/rig/observer"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// marker is part of every credential below, except the private key.
const marker = "MARKED"

// markedToken has the form of a JWT that never ends, since a node reads a token before it sends it.
var markedToken = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"HS256"}`)) + "." +
	base64.RawURLEncoding.EncodeToString([]byte(`{"sub":"site","exp":99999999999}`)) + "." + marker + "00"

// markedClients are settings with which a node dials $HUB, and what callers must see of each. That
// shows that the node has the connection, and has listed the credential.
var markedClients = []struct{ settings, masked string }{
	{`auth: {type: basic, username: MARKED-user, password: MARKED-password}`, `"username":*,"password":*`},
	{`auth: {type: static_jwt, file: "$DIR/token"}`, `"type":"static_jwt"`},
	{
		`auth: {type: jwt, claims: {audience: [hub], custom_claims: {pin: MARKED-claim}}, ` +
			`key: {type: encoding, algorithm: HS256, format: pem, key: {data: MARKED-key-that-signs-the-tokens-of-a-site}}}`,
		`"key":{"data":*}`,
	},
	{`auth: {type: oidc, issuer_url: "http://$ISSUER", client_id: MARKED-id, client_secret: MARKED-client-secret}`, `"client_secret":*`},
	{`auth: {type: oidc, issuer_url: "http://$ISSUER", client_id: MARKED-id, refresh_token: MARKED-refresh-token}`, `"refresh_token":*`},
	{`headers: {x-api-key: MARKED-header}`, `"x-api-key":*`},
	{`metadata: {vault: {token: MARKED-metadata}}`, `"vault":{"token":*}`},
	{`origin: "http://site:MARKED-origin@origin.example"`, `"origin":"http://origin.example"`},
	{
		`proxy: {url: "http://site:MARKED-url@$PROXY", username: MARKED-user, password: MARKED-proxy, headers: {x-proxy-key: MARKED-header}, ` +
			`tls: {insecure: true, source: $PEM}}`,
		`"password":*,"headers":{"x-proxy-key":*}`,
	},
}

// markedHub asks for a password, and has logins in its addresses and its metadata.
const markedHub = `services:
  slim/0:
    node_id: node
    domain_name: hub
    auth: {type: shared_secret, secret: "$SECRET"}
    dataplane:
      servers:
        - {endpoint: "$HUB", tls: {insecure: true}}
        - endpoint: "$EXTERNAL"
          tls: {source: $PEM}
          auth: {type: basic, username: site, password: MARKED-link-password}
          metadata:
            external_endpoint: "site:MARKED-external@$EXTERNAL"
            local_endpoint: "site:MARKED-local@$EXTERNAL"
            api_key: MARKED-metadata
    controller:
      clients:
        - endpoint: "https://$REPLICA"
          tls: {ca_source: {type: file, path: "$CA"}}
          auth: {type: basic, username: MARKED-user, password: MARKED-password}
          headers: {x-api-key: MARKED-header}
`

// markedSite has a sidecar, a link to the hub with a password and a private key, and markedClients.
const markedSite = `services:
  slim/0:
    node_id: node
    domain_name: site
    dataplane:
      servers:
        - {endpoint: "$SITE", tls: {insecure: true}, metadata: {local_endpoint: "http://site:MARKED-local@$SITE"}}
      clients:$CLIENTS
    controller:
      clients:
        - endpoint: "https://$SIDECAR"
          tls: {ca_source: {type: file, path: "$KEYS/ca.pem"}, source: {type: file, cert: "$KEYS/node.pem", key: "$KEYS/node.key"}}
          headers: {x-api-key: MARKED-header}
      outbound_clients:
        - endpoint: "https://$EXTERNAL"
          tls: {ca_source: {type: file, path: "$CA"}, source: $PEM}
          auth: {type: basic, username: site, password: MARKED-link-password}
`

// A node lists its whole configuration with each connection. All commands here have the role admin, which
// sees everything that the other roles do.
func TestCredentialsOfNodesReachNoCaller(t *testing.T) {
	t.Parallel()
	for _, release := range []int{2, 3} {
		t.Run(fmt.Sprintf("%d.x", release), func(t *testing.T) {
			t.Parallel()
			c := formCluster(t, mesh+secretsOf("hub", "site"), "tracing: {log_level: trace}")
			leader, followers := c.leader(t)
			sidecar, privateKey := startMarkedNodes(t, c, followers[0], release)

			seen := map[string]string{}
			for _, r := range []*process.Replica{leader, followers[0]} {
				collectAnswers(t, r, seen)
				collectPages(t, r, seen)
				listed := r.MustOperate(t, "connection", "list", "-n", "site/node", "-o", "wide")
				wantMasked(t, listed, `"type":"pem","cert":*,"key":*`)
				for _, client := range markedClients {
					wantMasked(t, listed, client.masked)
				}
			}
			collectFiles(t, leader, seen)
			for _, r := range c.replicas {
				seen["the log of "+r.Member.Name] = r.Text(process.Stdout) + r.Text(process.Stderr)
			}
			seen["the sidecar's log"] = sidecar.Text(process.Stdout) + sidecar.Text(process.Stderr)

			for where, text := range seen {
				for _, secret := range []string{marker, privateKey, siteSecret} {
					if at := strings.Index(text, secret); at >= 0 {
						t.Errorf("%s has %q", where, text[max(0, at-80):min(len(text), at+80)])
					}
				}
			}
		})
	}
}

func wantMasked(t *testing.T, listed, masked string) {
	t.Helper()
	if want := strings.ReplaceAll(masked, "*", `"(redacted)"`); !strings.Contains(listed, want) {
		t.Errorf("the site's connections lack %s:\n%s", want, listed)
	}
}

// startMarkedNodes returns when the site has a route over its link. privateKey is a line of the nodes' key.
func startMarkedNodes(t *testing.T, c *cluster, r *process.Replica, release int) (sidecar *process.Process, privateKey string) {
	t.Helper()
	site, sidecar := c.startSidecar(t, "site", release)
	hub := nodeSpec{group: "hub", id: "node", port: process.FreePort(t), release: release}
	source, privateKey := inlineKey(t, c.authority)
	values := map[string]string{
		"HUB": hub.endpoint(), "EXTERNAL": process.Loopback(process.FreePort(t)), "SITE": site.endpoint(),
		"REPLICA": r.Southbound, "SIDECAR": site.controlPlane, "KEYS": site.sidecarDir, "CA": c.authority.CA(),
		"PEM": source, "SECRET": siteSecret, "DIR": t.TempDir(), "ISSUER": serveHTTP(t, issueTokens), "PROXY": serveHTTP(t, tunnelTo(hub.endpoint())),
	}
	expand := func(text string) string { return os.Expand(text, func(name string) string { return values[name] }) }
	for i, client := range markedClients {
		// A node has one connection to each endpoint, so each has a query of its own.
		values["CLIENTS"] += expand(fmt.Sprintf("\n        - {endpoint: \"http://$HUB/?token=MARKED-%d\", tls: {insecure: true}, %s}", i, client.settings))
	}
	if err := os.WriteFile(filepath.Join(values["DIR"], "token"), []byte(markedToken), 0o600); err != nil {
		t.Fatal(err)
	}
	hubNode := launchNodeWith(t, hub, expand(markedHub))
	hubNode.waitReady(t)
	siteNode := launchNodeWith(t, site, expand(markedSite))
	siteNode.waitReady(t)

	l := c.ask(t, r)
	l.WaitLink(t, "hub", "site")
	startApp(t, hubNode, bob)
	observer.Eventually(t, "a route over the link", func(context.Context) error {
		if routes := l.MustOperate(t, "route", "list", "-n", "site/node", "-o", "json"); !strings.Contains(routes, values["EXTERNAL"]) {
			return fmt.Errorf("the site has %s", routes)
		}
		return nil
	})
	return sidecar, privateKey
}

// inlineKey returns a source of TLS that holds the private key itself, and a line of that key.
func inlineKey(t *testing.T, a *authority.Authority) (source, line string) {
	t.Helper()
	a.Issue(t, "marked")
	certificate, key := readText(t, a.Path("marked.pem")), readText(t, a.Path("marked.key"))
	return fmt.Sprintf("{type: pem, cert: %q, key: %q}", certificate, key), strings.Split(key, "\n")[2]
}

func readText(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

// collectAnswers runs every command that says something of a node. The JSON has all that a table shows.
func collectAnswers(t *testing.T, r *process.Replica, seen map[string]string) {
	t.Helper()
	commands := []string{
		"node list", "group list", "link list --all", "route list --all", "name list", "status --verbose", "cluster status",
		"events", "audit list", "explain link hub site", "explain route " + bob + " site",
	}
	for _, id := range []string{"hub/node", "site/node"} {
		commands = append(commands, "node show "+id, "connection list -n "+id, "route list -n "+id)
	}
	for _, command := range commands {
		seen[r.Member.Name+": "+command] = r.MustOperate(t, strings.Fields(command+" -o json")...)
	}
}

// collectPages reads the data of every page of the console, and the metrics.
func collectPages(t *testing.T, r *process.Replica, seen map[string]string) {
	t.Helper()
	paths := []string{"/metrics"}
	for _, page := range []string{
		"cluster", "status", "map", "groups", "nodes", "links", "names", "instances", "routes", "segments", "rules", "events", "audit",
		"group?group=hub", "group?group=site", "node?node=hub/node", "node?node=site/node", "link?a=hub&b=site",
		"name?name=" + url.QueryEscape(bob), "explain?a=hub&b=site",
	} {
		paths = append(paths, "/console/api/"+page)
	}
	web := http.Client{Timeout: 15 * time.Second}
	for _, path := range paths {
		response, err := web.Get("http://" + r.Admin + path)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		if err := cmp.Or(err, response.Body.Close()); err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v: %s", path, response.Status, err, body)
		}
		seen[r.Member.Name+": "+path] = string(body)
	}
}

// collectFiles saves what goes into a bug report.
func collectFiles(t *testing.T, r *process.Replica, seen map[string]string) {
	t.Helper()
	bundle, snapshot := filepath.Join(t.TempDir(), "bundle"), filepath.Join(t.TempDir(), "snapshot")
	r.MustOperate(t, "debug", "bundle", bundle)
	r.MustOperate(t, "snapshot", "save", "--redact", snapshot)
	for _, path := range []string{bundle, snapshot} {
		content := readText(t, path)
		if unpacked, err := gzip.NewReader(strings.NewReader(content)); err == nil {
			all, err := io.ReadAll(unpacked)
			if err != nil {
				t.Fatal(err)
			}
			content = string(all)
		}
		if !strings.Contains(content, "hub/node") {
			t.Errorf("the %s cannot be searched: it does not name the hub", filepath.Base(path))
		}
		seen["the "+filepath.Base(path)] = content
	}
}
