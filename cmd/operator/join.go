package operator

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/auth"
	"github.com/slim-cp/slim-cp/cluster/durable"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/dial"
	"github.com/slim-cp/slim-cp/internal/input"
	"github.com/slim-cp/slim-cp/internal/sidecar/process"
	"github.com/slim-cp/slim-cp/internal/site"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// The sidecar of a pod listens where its patch says.
	defaultSidecar = "127.0.0.1:46360"
	// draftPrefix and an invitation's id name the file of the secret that was made for it.
	draftPrefix = ".secret-"
)

// joining is one run of "group join".
type joining struct {
	site.Site
	linkCAFile       string
	noSidecar, force bool
	// redeemed is the cluster's answer.
	redeemed *slimcppb.RedeemResponse
	// route says how the cluster was reached.
	route string
}

func (t *tree) joinGroupCommand() *cobra.Command {
	var j joining
	command := &cobra.Command{
		Use:   "join INVITATION",
		Short: "Redeem an invitation at the site, and write the files of its node",
		Long: "Redeem an invitation at the site, and write the files of its node and of a sidecar. With \"-\" the invitation is read from standard input, " +
			"where other users cannot see it. The command asks the address in the invitation, and needs no other credentials.\n\n" +
			"It makes and saves the group's secret first. So if it fails halfway, run it again with the same --dir.",
		Args: exactly("INVITATION"), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(command *cobra.Command, args []string) error {
			ctx, cancel := t.reading(command)
			defer cancel()
			line, err := readInvitation(ctx, args[0])
			if err == nil {
				err = j.prepare(ctx, line)
			}
			if err == nil {
				err = j.run(ctx, line)
			}
			if err != nil {
				return err
			}
			j.sayRoute(command)
			commands := j.commands()
			heading := fmt.Sprintf("Group %s has joined, and its files are in %s. Start its node:", j.Group, j.Dir)
			return Print(command, indented(heading, commands), map[string]any{"group": j.Group, "dir": j.Dir, "commands": commands}, j.Group)
		},
	}
	flags := command.Flags()
	flags.StringVar(&j.Dir, "dir", "slim-site", "the `directory` for the files")
	flags.BoolVar(&j.force, "force", false, "overwrite the files that another invitation has left there")
	flags.StringVar(&j.NodeID, "node-id", "", "the node's `id` in its group (default: the name of the host, or of the pod)")
	flags.StringVar(&j.Listen, "listen", "", "`IP:PORT` at which applications connect (default 127.0.0.1:46357; in a pod 0.0.0.0:46357)")
	flags.StringVar(&j.External, "external-endpoint", "", "`HOST:PORT` at which other groups dial the node; it listens on that port (default: it only dials)")
	flags.StringVar(&j.CertFile, "cert-file", "", "`file` with the node's certificate for the external endpoint")
	flags.StringVar(&j.KeyFile, "key-file", "", "`file` with the key of that certificate")
	flags.StringVar(&j.linkCAFile, "link-ca-file", "", "`file` with the authority of the nodes that it dials (default: that of the invitation)")
	flags.BoolVar(&j.noSidecar, "no-sidecar", false, "let the node connect to the control plane by itself")
	flags.StringVar(&j.Sidecar, "sidecar-listen", defaultSidecar, "loopback `IP:PORT` at which the sidecar serves the node")
	flags.BoolVar(&j.Kubernetes, "kubernetes", false, "write a Secret, values for upstream's chart and a kustomization instead")
	flags.StringVar(&j.Image, "image", "", "with --kubernetes: the `image` of slim-cp, for the sidecar")
	return command
}

func readInvitation(ctx context.Context, text string) (*slimcppb.InvitationLine, error) {
	if text == input.Stdin {
		content, err := input.ReadText(ctx, text, input.Token)
		if err != nil {
			return nil, fmt.Errorf("read the invitation: %w", err)
		}
		text = string(content)
	}
	return site.Decode(text)
}

// checkFlags completes the flags, and refuses those with which the node would not start.
func (j *joining) checkFlags() error {
	host, _ := os.Hostname() // Without one, the id is refused below.
	host, _, _ = strings.Cut(host, ".")
	listen := "127.0.0.1:46357"
	if j.Kubernetes {
		listen = "0.0.0.0:46357" // The chart probes the pod's address, and applications are in other pods.
	}
	given := j.NodeID
	j.NodeID, j.Listen = cmp.Or(j.NodeID, host), cmp.Or(j.Listen, listen)
	_, badToken := auth.SignToken(make([]byte, auth.MinSecretBytes), j.Group, j.NodeID, time.Now())
	badExternal := dial.CheckAddress(j.External)
	applications, _ := netip.ParseAddrPort(j.Listen)
	sidecar, _ := netip.ParseAddrPort(j.Sidecar)
	switch {
	case badToken != nil || fsm.CheckNodeID(j.Group, j.NodeID) != nil:
		return usageErrorf("--node-id %q: accepted is a name without ':' or white space", j.NodeID)
	case applications.Port() == 0:
		return usageErrorf("--listen: accepted is IP:PORT")
	case sidecar.Port() == 0 || !sidecar.Addr().IsLoopback() || sidecar.Port() == applications.Port():
		return usageErrorf("--sidecar-listen: accepted is a loopback IP:PORT, with a port of its own")
	case (j.External == "") != (j.CertFile == "") || (j.External == "") != (j.KeyFile == ""):
		return usageErrorf("give all of --external-endpoint, --cert-file and --key-file, or none")
	case j.External != "" && (badExternal != nil || strings.HasSuffix(j.External, fmt.Sprint(":", applications.Port()))):
		return usageErrorf("--external-endpoint: accepted is HOST:PORT, with another port than that of --listen")
	case j.Kubernetes && (given != "" || j.Sidecar != defaultSidecar):
		return usageErrorf("--node-id and --sidecar-listen do not apply to --kubernetes")
	case (j.Kubernetes && !j.noSidecar) != (j.Image != ""):
		return usageErrorf("give --image with --kubernetes, unless there is no sidecar")
	}
	if j.noSidecar {
		j.Sidecar = ""
	}
	return nil
}

// prepare does all that can fail for the caller's input, while the invitation is still unused.
func (j *joining) prepare(ctx context.Context, line *slimcppb.InvitationLine) (err error) {
	j.Group, j.Authorities, j.LinkAuthorities = line.GetGroup(), line.GetAuthorities(), line.GetAuthorities()
	if j.Addresses, err = tlsAddresses(line.GetAddresses()); err != nil {
		return errors.New("the invitation has a wrong address")
	}
	if err := j.checkFlags(); err != nil {
		return err
	}
	if j.linkCAFile != "" {
		if j.LinkAuthorities, err = readAuthorities(ctx, j.linkCAFile); err != nil {
			return fmt.Errorf("--link-ca-file: %w", err)
		}
	}
	if j.External != "" {
		if err := j.readCertificate(ctx); err != nil {
			return fmt.Errorf("--cert-file and --key-file: %w", err)
		}
	}
	if j.Dir, err = filepath.Abs(j.Dir); err == nil {
		_, err = j.Files()
	}
	return err
}

// readCertificate leaves the files where they are, so that whatever renews them goes on doing so.
func (j *joining) readCertificate(ctx context.Context) error {
	var problems [4]error
	j.Cert, problems[0] = input.ReadText(ctx, j.CertFile, input.Keys)
	j.Key, problems[1] = input.ReadText(ctx, j.KeyFile, input.Keys)
	j.CertFile, problems[2] = filepath.Abs(j.CertFile)
	j.KeyFile, problems[3] = filepath.Abs(j.KeyFile)
	if err := cmp.Or(problems[:]...); err != nil {
		return err
	}
	pair, err := input.KeyPair(j.Cert, j.Key)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(j.External)
	return pair.Leaf.VerifyHostname(host)
}

// run saves the secret as a draft, redeems, and only then touches the files of a node that may run.
func (j *joining) run(ctx context.Context, line *slimcppb.InvitationLine) error {
	hash := sha256.Sum256(line.GetCode())
	draft := filepath.Join(j.Dir, draftPrefix+fsm.InvitationID(hash[:]))
	unlock, err := lockFolderOf(ctx, draft)
	if err != nil {
		return err
	}
	defer unlock()
	isNew, err := j.draftSecret(draft)
	if err != nil {
		return err
	}
	if refused, err := j.redeem(ctx, line); err != nil {
		if refused && isNew {
			_, _ = os.Remove(draft), os.Remove(j.Dir) // The second fails unless the directory is empty.
		}
		return err
	}
	if err := j.write(); err != nil {
		return fmt.Errorf("%w (the invitation is redeemed: run the same command again)", err)
	}
	return nil
}

// draftSecret takes the secret of an earlier run with this invitation, or saves a new one. Another
// invitation never gets the same: it may be meant to replace a secret that has leaked.
func (j *joining) draftSecret(path string) (isNew bool, err error) {
	secret, err := os.ReadFile(path)
	if j.Secret = string(secret); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	j.Secret = rand.Text() + rand.Text()
	files, _ := j.Files() // prepare has seen any error.
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if _, err := os.Lstat(filepath.Join(j.Dir, name)); err == nil && !j.force {
			return false, fmt.Errorf("%s has %s already: give another --dir, or --force", j.Dir, name)
		}
	}
	if err := os.MkdirAll(j.Dir, 0o700); err != nil {
		return false, err
	}
	return true, durable.WriteFile(path, []byte(j.Secret))
}

func (j *joining) write() error {
	files, err := j.Files()
	for name, content := range files {
		err = cmp.Or(err, durable.WriteFile(filepath.Join(j.Dir, name), content))
	}
	if err != nil || j.Kubernetes || j.noSidecar {
		return err
	}
	return process.Prepare(filepath.Join(j.Dir, site.SidecarDir), netip.MustParseAddrPort(j.Sidecar).Addr().AsSlice())
}

// commands start the node.
func (j *joining) commands() []string {
	path := func(name string) string { return shellWord(filepath.Join(j.Dir, name)) }
	switch node := "slim --config " + path("node.yaml"); {
	case j.Kubernetes:
		return []string{
			"helm template slim UPSTREAM_CHART --namespace slim --values " + path("values.yaml") + " > " + path("chart.yaml"),
			"kubectl create namespace slim", "kubectl apply --namespace slim --kustomize " + path(""),
		}
	case j.noSidecar:
		return []string{node}
	default:
		return []string{"slim-cp sidecar --config " + path("sidecar.yaml") + " &", node}
	}
}
