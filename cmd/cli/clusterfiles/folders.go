package clusterfiles

import (
	"bytes"
	"context"
	"crypto/x509"
	"embed"
	"slices"
	"strings"
	"text/template"

	"go.yaml.in/yaml/v3"

	"github.com/slim-cp/slim-cp/internal/auth/caller"
)

const (
	replicaFileName = "slim-cp.yaml"
	operatorCAName  = "operator-ca"
	// installDir is where a replica's folder is installed on its machine.
	installDir = "/etc/slim-cp"
)

//go:embed templates
var templates embed.FS

func render(name string, values map[string]any) ([]byte, error) {
	parsed, err := template.ParseFS(templates, "templates/"+name)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = parsed.Execute(&text, values)
	return text.Bytes(), err
}

// sources are the CAs, encryption keys and shared settings from which the folders are derived. There
// are three CAs so that a certificate for one port is not valid at another.
type sources struct {
	serverCA, operatorCA, clusterCA ca
	encryptionKeys                  []file
	shared                          *yaml.Node // nil if there are no shared settings
}

// addSource creates a source file from the template of the same name.
func (d *directory) addSource(name string) error {
	content, err := render(name, nil)
	d.pendingSources = append(d.pendingSources, file{name, content})
	return err
}

func (d *directory) openSources(ctx context.Context) (s sources, err error) {
	if !d.generatedBefore { // Write .gitignore first, so that no key ever exists without it.
		if err := d.ignoreKeys(ctx); err != nil {
			return s, err
		}
	}
	if s.serverCA, err = d.openCA(ctx, strings.TrimSuffix(CAFile, ".pem")); err != nil {
		return s, err
	}
	if s.operatorCA, err = d.openCA(ctx, operatorCAName); err != nil {
		return s, err
	}
	if s.clusterCA, err = d.openCA(ctx, "cluster-ca"); err != nil {
		return s, err
	}
	if s.shared, err = d.openSettings(ctx); err != nil {
		return s, err
	}
	s.encryptionKeys, err = d.openEncryptionKeys(ctx)
	return s, err
}

// updateReplicas brings the folder of each machine up to date.
func (d *directory) updateReplicas(ctx context.Context, from sources, renew bool, c inventoryChange) error {
	for _, replica := range d.inventory.Replicas {
		keys := keyFolder{
			path: replica.Folder(), subject: replica.Name,
			serverHosts: []string{replica.Host}, peerHosts: []string{replica.Host, replica.Name},
		}
		if _, err := d.updateKeys(ctx, keys, from, renew); err != nil {
			return err
		}
		wanted, err := d.replicaFile(replica, from)
		if err != nil {
			return err
		}
		if err := d.updateReplicaFile(ctx, replica, wanted, c); err != nil {
			return err
		}
		if err := d.updateDropIn(ctx, replica, wanted.settings); err != nil {
			return err
		}
	}
	if len(d.refusals) > 0 {
		return multiLineError(d.refusals)
	}
	return nil
}

// keyFolder describes a folder with the certificates and keys of replicas.
type keyFolder struct {
	path, subject string
	// serverHosts are the names that operators and sites dial. peerHosts are the names that other replicas dial.
	serverHosts, peerHosts []string
}

// updateKeys brings the certificates, CAs and encryption keys in a folder up to date, and returns the
// names of these files.
func (d *directory) updateKeys(ctx context.Context, folder keyFolder, from sources, renew bool) (names []string, err error) {
	// The server certificate also names loopback, for clients that come through a tunnel to the
	// console, a port-forward, or the published port of a container.
	dialled := slices.Concat(folder.serverHosts, d.inventory.Addresses, []string{"localhost", "127.0.0.1", "::1"})
	for _, wanted := range []leaf{{
		pathStem: folder.path + "/server", issuer: from.serverCA, subject: folder.subject, hosts: dialled,
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, {
		pathStem: folder.path + "/cluster", issuer: from.clusterCA, subject: folder.subject, hosts: folder.peerHosts,
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}} {
		if err := d.updateLeaf(ctx, wanted, renew); err != nil {
			return nil, err
		}
		names = append(names, wanted.pathStem+".pem", wanted.pathStem+".key")
	}
	copies := []file{from.operatorCA.certificateFileIn(folder.path), from.clusterCA.certificateFileIn(folder.path)}
	for _, key := range from.encryptionKeys {
		copied := file{folder.path + "/" + key.name, key.content}
		if err := d.checkSameKey(ctx, copied); err != nil {
			return nil, err
		}
		copies = append(copies, copied)
	}
	for _, copied := range copies {
		names = append(names, copied.name)
	}
	return names, d.putOrWriteBeside(ctx, copies...)
}

func (d *directory) updateOperator(ctx context.Context, name, role string, from sources, renew bool) error {
	folder := OperatorFolder(name)
	wanted := leaf{
		pathStem: folder + "/operator", issuer: from.operatorCA, subject: name,
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	// A replica whose file lists no roles takes every other certificate of this CA for an administrator's.
	if lower, err := caller.ParseRole(role); err == nil && lower != caller.Admin {
		wanted.units = []string{caller.RoleUnit(lower)}
	}
	if err := d.updateLeaf(ctx, wanted, renew); err != nil {
		return err
	}
	servers := strings.Join(withPort(d.inventory.hostsForOperators(), from.port("northbound")), ",")
	contexts, err := render(ContextsFile, map[string]any{"Name": name, "Servers": servers})
	if err != nil {
		return err
	}
	invitations, err := render(InvitationsFile, map[string]any{"Addresses": withPort(d.inventory.hostsForSites(), from.port("southbound"))})
	if err != nil {
		return err
	}
	return d.putOrWriteBeside(ctx, from.serverCA.certificateFileIn(folder), file{folder + "/" + ContextsFile, contexts}, file{folder + "/" + InvitationsFile, invitations})
}
