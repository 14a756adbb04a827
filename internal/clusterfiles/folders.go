package clusterfiles

import (
	"bytes"
	"context"
	"crypto/x509"
	"embed"
	"net"
	"slices"
	"strings"
	"text/template"
)

// The ports are those of templates/slim-cp.yaml.
const (
	northboundPort = "50051"
	southboundPort = "50052"
	clusterPort    = "50053"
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

// sources are what the folders are made from. There are three CAs so that a certificate for one port
// opens no other.
type sources struct {
	serverCA, operatorCA, clusterCA ca
	encryptionKeys                  []file
}

func (d *directory) openSources(ctx context.Context) (s sources, err error) {
	if s.serverCA, err = d.openCA(ctx, strings.TrimSuffix(CAFile, ".pem")); err != nil {
		return s, err
	}
	if s.operatorCA, err = d.openCA(ctx, "operator-ca"); err != nil {
		return s, err
	}
	if s.clusterCA, err = d.openCA(ctx, "cluster-ca"); err != nil {
		return s, err
	}
	if !d.has(TopologyFile) {
		topology, err := render(TopologyFile, nil)
		if err != nil {
			return s, err
		}
		d.sources = append(d.sources, file{TopologyFile, topology})
	}
	s.encryptionKeys, err = d.openEncryptionKeys(ctx)
	return s, err
}

func (d *directory) updateReplica(ctx context.Context, replica Replica, from sources, renew bool) error {
	folder := replica.Folder()
	// The loopback names serve a tunnel to the console, and the published ports of containers.
	dialled := slices.Concat([]string{replica.Host}, d.inventory.Addresses, []string{"localhost", "127.0.0.1", "::1"})
	for _, wanted := range []leaf{{
		stem: folder + "/server", issuer: from.serverCA, subject: replica.Name, hosts: dialled,
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, {
		stem: folder + "/cluster", issuer: from.clusterCA, subject: replica.Name, hosts: []string{replica.Host, replica.Name},
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}} {
		if err := d.updateLeaf(ctx, wanted, renew); err != nil {
			return err
		}
	}
	files := []file{from.operatorCA.copyIn(folder), from.clusterCA.copyIn(folder)}
	var keyNames []string
	for _, key := range from.encryptionKeys {
		files = append(files, file{folder + "/" + key.name, key.content})
		keyNames = append(keyNames, key.name)
	}
	settings, err := render("slim-cp.yaml", map[string]any{
		"Name": replica.Name, "Host": replica.Host, "Keys": keyNames,
		"Advertise": net.JoinHostPort(replica.Host, clusterPort), "Join": withPort(d.inventory.hosts(), clusterPort),
	})
	if err != nil {
		return err
	}
	return d.update(ctx, append(files, file{folder + "/slim-cp.yaml", settings})...)
}

func (d *directory) updateOperator(ctx context.Context, name string, from sources, renew bool) error {
	folder := OperatorFolder(name)
	wanted := leaf{
		stem: folder + "/operator", issuer: from.operatorCA, subject: name,
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if err := d.updateLeaf(ctx, wanted, renew); err != nil {
		return err
	}
	servers := strings.Join(withPort(d.inventory.hosts(), northboundPort), ",")
	contexts, err := render(ContextsFile, map[string]any{"Name": name, "Servers": servers})
	if err != nil {
		return err
	}
	return d.update(ctx, from.serverCA.copyIn(folder), file{folder + "/" + ContextsFile, contexts})
}
