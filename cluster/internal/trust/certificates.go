package trust

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/slim-cp/slim-cp/cluster/internal/callers"
	"github.com/slim-cp/slim-cp/cluster/peer"
	"github.com/slim-cp/slim-cp/fsm"
)

// namePlaceholder stands for a replica's name in Certificates.Names.
const namePlaceholder = "{name}"

// Certificates judges those of the other replicas, and of this one.
type Certificates struct {
	Names   []string // as in cluster.PeerIdentity
	Off     bool     // certificates are not looked at
	Require bool     // one that does not bear its name is refused, not only logged
	OwnID   string
	OwnName string // by the configuration; the id has the name with which the data directory was made
	Logger  hclog.Logger

	logged  callers.ByID[bool] // the replicas that were named in the log
	unnamed callers.ByID[bool] // whether a replica was let in with a certificate that does not bear its name
}

// bears returns nil if a certificate holds one of the names of a replica.
func (c *Certificates) bears(leaf *x509.Certificate, replicaID string) error {
	held := slices.Clone(leaf.DNSNames)
	for _, uri := range leaf.URIs {
		held = append(held, uri.String())
	}
	wanted := make([]string, len(c.Names))
	for i, name := range c.Names {
		wanted[i] = strings.ReplaceAll(name, namePlaceholder, fsm.ReplicaName(replicaID))
		if slices.ContainsFunc(held, func(has string) bool { return strings.EqualFold(has, wanted[i]) }) {
			return nil
		}
	}
	return fmt.Errorf("%w: %s has to hold one of the names %s, and holds %s", peer.ErrCertificate,
		replicaID, strings.Join(wanted, ", "), listOr(held, "no DNS name and no URI"))
}

// listOr joins the first few of a list that another replica chose, or returns what
// stands for an empty one.
func listOr(list []string, none string) string {
	const shown, width = 4, 100
	if len(list) == 0 {
		return none
	}
	text := strings.Join(list[:min(len(list), shown)], ", ")
	if len(list) > shown || len(text) > width {
		text = text[:min(len(text), width)] + ", …"
	}
	return fmt.Sprintf("%q", text)
}

// Judge is asked on each new connection. A replica is named in the log once.
func (c *Certificates) Judge(leaf *x509.Certificate, replicaID string) error {
	if c.Off {
		return nil
	}
	err := c.bears(leaf, replicaID)
	c.unnamed.Set(replicaID, err != nil && !c.Require)
	switch {
	case err == nil && replicaID != c.OwnID && c.bears(leaf, c.OwnID) == nil:
		if c.logged.Set(replicaID, true) {
			c.Logger.Warn("several replicas share one certificate: it does not tell them apart", "replica", replicaID, "also_names", c.OwnID)
		}
	case err != nil && c.Require:
		return err
	case err != nil && c.logged.Set(replicaID, true):
		c.Logger.Warn("anybody with a certificate of the cluster's CA may speak for a replica whose certificate does not bear its name (cluster.tls.peer_identity)",
			"replica", replicaID, "reason", err)
	}
	return nil
}

// CheckOwn looks at this replica's own certificate before the others do. It may not
// have a valid one yet.
func (c *Certificates) CheckOwn(clientTLS func() *tls.Config) error {
	if c.Off || clientTLS == nil {
		return nil
	}
	settings := clientTLS()
	if settings == nil || len(settings.Certificates) == 0 {
		return nil
	}
	leaf, err := x509.ParseCertificate(settings.Certificates[0].Certificate[0])
	if err != nil {
		return fmt.Errorf("the certificate of the cluster port: %w", err)
	}
	switch err, old := c.Judge(leaf, c.OwnID), fsm.ReplicaName(c.OwnID); {
	case err == nil:
		return nil
	case c.bears(leaf, c.OwnName+"-id") == nil: // The files are in order, but for a replica of another name.
		return fmt.Errorf("%w; the data directory belongs to replica %s, and cannot be renamed to %s: start with an empty data directory, "+
			`and run "slim-cp cluster remove %[2]s" (docs/replace.md#move-a-replica-to-another-address)`, err, old, c.OwnName)
	default:
		return fmt.Errorf("%w; give it one of these names, or let cluster.tls.peer_identity.mode be warn", err)
	}
}

// Check says why the others would refuse this replica for the names in a certificate, nil
// if they would not.
func (c *Certificates) Check(leaf *x509.Certificate) error {
	if !c.Require {
		return nil
	}
	return c.bears(leaf, c.OwnID)
}

// Unnamed reports whether a replica was let in with a certificate that does not bear its name.
func (c *Certificates) Unnamed(replicaID string) bool {
	unnamed, _ := c.unnamed.Get(replicaID)
	return unnamed
}
