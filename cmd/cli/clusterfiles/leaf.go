package clusterfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"slices"
	"time"
)

// expiryWarning is how long before a certificate expires a run starts to warn of it.
const expiryWarning = 30 * day

// leaf describes a certificate to issue. It is stored in pathStem+".pem", and its key in pathStem+".key".
type leaf struct {
	pathStem string
	issuer   ca
	subject  string
	// units are the subject's organizational units.
	units  []string
	hosts  []string
	usages []x509.ExtKeyUsage
}

func (l leaf) template() *x509.Certificate {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: l.subject, OrganizationalUnit: l.units}, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: l.usages,
	}
	for _, host := range union(l.hosts) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}

// updateLeaf issues a certificate that is missing, has other hosts, or is to be renewed. If the user
// has replaced the certificate or its key, both stay.
func (d *directory) updateLeaf(ctx context.Context, wanted leaf, renew bool) error {
	certificate, certificateEdited, err := d.readAndDetectEdit(ctx, wanted.pathStem+".pem")
	if err != nil {
		return err
	}
	key, keyEdited, err := d.readAndDetectEdit(ctx, wanted.pathStem+".key")
	if err != nil {
		return err
	}
	if certificateEdited || keyEdited {
		d.keptCerts++
		d.warnf("%s or its key was edited, so both stay: delete them to get new ones", d.path(certificate.name))
		return nil
	}
	template := wanted.template()
	pair, err := tls.X509KeyPair(certificate.content, key.content)
	if err == nil && !renew && sameHosts(pair.Leaf, template) {
		if time.Until(pair.Leaf.NotAfter) < expiryWarning {
			d.warnf("%s is valid until %s: use --renew", d.path(certificate.name), pair.Leaf.NotAfter.Format(time.DateOnly))
		} else if err := wanted.issuer.verify(pair.Leaf); err != nil {
			d.warnf("%s: %v: use --renew", d.path(certificate.name), err)
		}
		return nil
	}
	newChain, newKey, err := d.issue(ctx, wanted.issuer, template)
	if err != nil {
		return err
	}
	d.issuedCerts++
	d.replace(key, newKey)
	d.replace(certificate, newChain)
	return nil
}

func sameHosts(a, b *x509.Certificate) bool {
	return slices.Equal(a.DNSNames, b.DNSNames) && slices.EqualFunc(a.IPAddresses, b.IPAddresses, net.IP.Equal)
}
