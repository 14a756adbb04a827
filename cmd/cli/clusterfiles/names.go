package clusterfiles

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
)

const maxHostLength = 253

// Any text that these patterns accept is safe in a path, and between double quotes in YAML.
var (
	validLabel        = regexp.MustCompile(`^[a-z0-9]([a-z0-9_-]{0,61}[a-z0-9])?$`)
	validReplicaName  = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)
	validOperatorName = regexp.MustCompile(`^[a-z0-9][a-z0-9._@-]{0,62}$`)
)

// parseHost validates a DNS name or an IP address, and returns its canonical form.
func parseHost(text string) (string, error) {
	if address, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil {
		if address.Unmap().IsUnspecified() || address.IsMulticast() || address.Zone() != "" {
			return "", fmt.Errorf("host %.80q: give an address at which other machines reach this one", text)
		}
		return address.Unmap().String(), nil
	}
	if _, _, err := net.SplitHostPort(text); err == nil {
		return "", fmt.Errorf("host %.80q: give it without a scheme or port; replicas use the ports 50051 to 50054", text)
	}
	name := strings.ToLower(strings.TrimSuffix(text, "."))
	if !isDNSName(name) {
		return "", fmt.Errorf("host %.80q: accepted is one DNS name in ASCII, or one IP address", text)
	}
	return name, nil
}

func isDNSName(name string) bool {
	labels := strings.Split(name, ".")
	for _, label := range labels {
		if !validLabel.MatchString(label) {
			return false
		}
	}
	// A name that ends in a number is a mistyped address.
	return len(name) <= maxHostLength && strings.Trim(labels[len(labels)-1], "0123456789") != ""
}

func parseHosts(texts []string) (hosts []string, err error) {
	for _, text := range texts {
		host, err := parseHost(text)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, host)
	}
	return hosts, nil
}

func checkOperators(names []string) error {
	for _, name := range names {
		if !validOperatorName.MatchString(name) {
			return fmt.Errorf("operator %.80q: accepted are 1 to 63 lower-case letters, digits and . _ - @, "+
				"a letter or digit first", name)
		}
	}
	return nil
}

// replicaName returns the first label of a host's name, or the whole name if another host has that
// label too. An IP address becomes a label such as ip-10-0-0-1, because the replica's certificate bears
// its name as a DNS name.
func replicaName(host string, all []string) string {
	if net.ParseIP(host) != nil {
		if strings.HasSuffix(host, ":") {
			host += "0"
		}
		return "ip-" + strings.NewReplacer(".", "-", ":", "-").Replace(host)
	}
	label := firstLabel(host)
	for _, other := range all {
		if other != host && strings.HasPrefix(other+".", label+".") {
			return host
		}
	}
	return label
}

func withPort(hosts []string, port string) (addresses []string) {
	for _, host := range hosts {
		addresses = append(addresses, net.JoinHostPort(host, port))
	}
	return addresses
}
