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
	"github.com/slim-cp/slim-cp/internal/text/shell"
)

// namePlaceholder stands for a replica's name in Certificates.NamePatterns.
const namePlaceholder = "{name}"

// Certificates checks that the certificates of replicas, including this one, contain their replica's name.
type Certificates struct {
	NamePatterns   []string // DNS names or URIs, with {name} for the replica's name; a certificate must contain one
	SkipNameCheck  bool     // names in certificates are not checked
	RefuseMismatch bool     // a certificate without its replica's name is refused, not only logged
	OwnID          string
	OwnName        string // the configured name; OwnID has the name with which the data directory was created
	Logger         hclog.Logger

	warnedAbout  callers.ByID[bool] // the replicas for which a warning was logged
	nameMismatch callers.ByID[bool] // true for a replica that was admitted although its certificate lacks its name
}

// matchName returns nil if a certificate contains one of the names that are expected for a replica.
func (c *Certificates) matchName(leaf *x509.Certificate, replicaID string) error {
	present := slices.Clone(leaf.DNSNames)
	for _, uri := range leaf.URIs {
		present = append(present, uri.String())
	}
	wanted := make([]string, len(c.NamePatterns))
	for i, name := range c.NamePatterns {
		wanted[i] = strings.ReplaceAll(name, namePlaceholder, fsm.ReplicaName(replicaID))
		if slices.ContainsFunc(present, func(has string) bool { return strings.EqualFold(has, wanted[i]) }) {
			return nil
		}
	}
	return fmt.Errorf("%w: %s has to hold one of the names %s, and holds %s", peer.ErrCertificate,
		replicaID, strings.Join(wanted, ", "), quoteShortList(present, "no DNS name and no URI"))
}

// quoteShortList joins, shortens and quotes the first few items of a list that another replica
// supplied. For an empty list it returns the text in none.
func quoteShortList(list []string, none string) string {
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

// Authorize checks a replica's certificate on each new connection. It returns an error for a missing
// name only if RefuseMismatch is set. It logs at most one warning per replica.
func (c *Certificates) Authorize(leaf *x509.Certificate, replicaID string) error {
	if c.SkipNameCheck {
		return nil
	}
	err := c.matchName(leaf, replicaID)
	c.nameMismatch.Set(replicaID, err != nil && !c.RefuseMismatch)
	switch {
	case err == nil && replicaID != c.OwnID && c.matchName(leaf, c.OwnID) == nil:
		if c.warnedAbout.Set(replicaID, true) {
			c.Logger.Warn("several replicas share one certificate: it does not tell them apart", "replica", replicaID, "also_names", c.OwnID)
		}
	case err != nil && c.RefuseMismatch:
		return err
	case err != nil && c.warnedAbout.Set(replicaID, true):
		c.Logger.Warn("anybody with a certificate of the cluster's CA may speak for a replica whose certificate does not bear its name (cluster.tls.peer_identity)",
			"replica", replicaID, "reason", err)
	}
	return nil
}

// CheckOwn checks this replica's own certificate at the start, before the other replicas do. It returns
// nil if there is no valid certificate yet.
func (c *Certificates) CheckOwn(clientTLS func() *tls.Config) error {
	if c.SkipNameCheck || clientTLS == nil {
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
	switch err, old := c.Authorize(leaf, c.OwnID), fsm.ReplicaName(c.OwnID); {
	case err == nil:
		return nil
	case c.matchName(leaf, c.OwnName+"-id") == nil: // The certificate matches the configured name, but the data directory has another.
		return fmt.Errorf("%w; the data directory belongs to replica %s, and cannot be renamed to %s: start with an empty data directory, "+
			`and run "%s" unless that replica still runs (docs/replace.md#move-a-replica-to-another-address)`,
			err, old, c.OwnName, shell.Command("slim-cp cluster remove %s", old))
	default:
		return fmt.Errorf("%w; give it one of these names, or let cluster.tls.peer_identity.mode be warn", err)
	}
}

// CheckBeforeUse returns why the other replicas would refuse this replica if it used the given
// certificate, or nil if they would accept its names.
func (c *Certificates) CheckBeforeUse(leaf *x509.Certificate) error {
	if !c.RefuseMismatch {
		return nil
	}
	return c.matchName(leaf, c.OwnID)
}

// HasNameMismatch reports whether a replica was admitted with a certificate that does not contain its name.
func (c *Certificates) HasNameMismatch(replicaID string) bool {
	unnamed, _ := c.nameMismatch.Get(replicaID)
	return unnamed
}
