//go:build drills

package drills_test

import (
	"fmt"
	"path/filepath"
)

// This file has what a lab needs whose sidecars give its links mTLS.

const (
	// innerLinkPort is that of the node's listener behind its sidecar.
	innerLinkPort = 26358
	withSecrets   = "registration_auth: {type: shared_secret}"
)

func secretOf(group string) string { return "a-secret-that-is-long-enough-for-" + group }

func (l *lab) giveSecrets() {
	l.must("topology", "apply", "--force", l.write("fleet.yaml", "topology: {"+withSecrets+"}"))
	for _, n := range l.nodes {
		l.await("the secret of "+n.name, func() bool {
			_, err := l.ask(l.asked, "group", "add", n.group(), secretOf(n.group()))
			return err == nil
		})
	}
}

// sidecarWithMTLS adds to the file of a sidecar what "group join" would.
func (l *lab) sidecarWithMTLS(n *machine, text string) string {
	config, links := l.parse(text), object{"mtls": true}
	config["auth"], config["links"] = object{"type": "shared_secret", "secret": secretOf(n.group())}, links
	if !l.onlyDials(n) {
		links["listen"], links["node"] = fmt.Sprint(":", linkPort), fmt.Sprint("127.0.0.1:", innerLinkPort)
	}
	return l.render(config)
}

// nodeWithMTLS changes the service in the file of a node likewise.
func (l *lab) nodeWithMTLS(n *machine, service object) {
	server, dir := at(service, "dataplane", "servers", 1), filepath.Join(l.folder, n.sidecar.name)
	server["endpoint"], server["tls"] = fmt.Sprint("127.0.0.1:", innerLinkPort), object{"insecure": true}
	if !l.onlyDials(n) {
		at(server, "metadata")["client_config"] = object{"tls": object{"insecure": false}}
	}
	at(service, "controller", "outbound_clients", 0)["tls"] = object{
		"ca_source": object{"type": "file", "path": filepath.Join(dir, "neighbours.pem")},
		"source":    object{"type": "file", "cert": filepath.Join(dir, "link.pem"), "key": filepath.Join(dir, "link.key")},

		"include_system_ca_certs_pool": false,
	}
}
