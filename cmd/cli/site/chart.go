package site

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	// ValuesFile has the values for the chart slim-site.
	ValuesFile = "site-values.yaml"
	// OwnValuesFile is the file for the user's own Helm values.
	OwnValuesFile = "own-values.yaml"

	// maxNamespaceLength is the longest name of a namespace that Kubernetes allows.
	maxNamespaceLength = 63
)

var (
	notInNamespace = regexp.MustCompile(`[^a-z0-9]+`)
	serviceName    = regexp.MustCompile(`(?i)\.svc(\.cluster\.local)?\.?$`)
)

// FitsChart reports whether the chart slim-site can run the site. Its pods always have a sidecar with mTLS.
func (s Site) FitsChart() bool { return s.Kubernetes && s.HasMTLS() }

// ensureOwnValuesFile creates the file for the user's Helm values if it is missing. A later "group
// join" never replaces it, so the values survive a change of flags and --force.
func (s Site) ensureOwnValuesFile() error {
	if _, err := os.Lstat(filepath.Join(s.Dir, OwnValuesFile)); !s.FitsChart() || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	files := Files{}
	if err := (layout{Site: s}).render(files, OwnValuesFile); err != nil {
		return err
	}
	return s.write(files, []string{OwnValuesFile})
}

// PublishesLinks reports whether a hub gets a load balancer for its links. It gets none if its node
// accepts links from anybody, or if it is dialled by the name of its Service.
func (s Site) PublishesLinks() bool {
	host, _, _ := net.SplitHostPort(s.External)
	return s.LinkListen != "" && !serviceName.MatchString(host)
}

// Namespace returns the default namespace of a group's site, such as slim-berlin. Two groups never
// share a namespace, since the second would replace the Secret of the first. So a name that Kubernetes
// would refuse gets a digest: EU_West has slim-eu-west- and six hex digits.
func Namespace(group string) string {
	const digestLength = 6
	exact := "slim-" + group
	name := strings.TrimRight(notInNamespace.ReplaceAllString(strings.ToLower(exact), "-"), "-")
	if name == exact && len(name) <= maxNamespaceLength {
		return name
	}
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(group)))
	return name[:min(len(name), maxNamespaceLength-digestLength-1)] + "-" + digest[:digestLength]
}
