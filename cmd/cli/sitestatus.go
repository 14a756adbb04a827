package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/internal/xslices"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/cmd/cli/site"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/files/input"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/sidecar/process"
)

const (
	// maxSiteLinks bounds the links that are up in the output without --verbose. A hub has hundreds.
	maxSiteLinks = 10
	siteHelp     = "docs/troubleshooting.md#a-site-checks-itself"
)

// siteCheck is "sidecar status".
type siteCheck struct {
	printer   *output.Printer
	file, dir string
	verbose   verboseFlag
}

func newSiteStatusCommand() *cobra.Command {
	s := &siteCheck{printer: output.NewPrinter(output.SlimCPStyle)}
	command := &cobra.Command{
		Use:   "status",
		Short: "Say on a site's machine what is wrong with that site",
		Long: "Say on a site's machine what is wrong with that site. The command asks the sidecar through a socket in its directory, " +
			"and needs neither the cluster nor its credentials. It shows the node, its replica, its links, the certificates " +
			"and the sidecar's last error, and warns if a restart would fail.\n\n" +
			"Under the systemd units, run it as root or as a member of the group " + site.ServiceUser + ". " +
			"In a pod, run it in the sidecar's container.\n\n" +
			"Exit codes: 0 the site is healthy, 1 no sidecar answers, 2 usage, 4 messages are lost or at risk.",
		Example: "  slim-cp sidecar status\n  slim-cp sidecar status --config slim-site/sidecar.yaml -o json",
		Args:    cobra.NoArgs,
		RunE:    func(command *cobra.Command, _ []string) error { return s.run(command) },
	}
	command.Flags().StringVar(&s.dir, "dir", site.StateDir, "the `directory` with which the sidecar runs")
	command.Flags().StringVarP(&s.file, configFileFlag, "c", "", "the sidecar's configuration `file`, which names that directory")
	s.printer.Format.AddFlag(command, "o")
	s.verbose.define(command, "list every link")
	return command
}

func (s *siteCheck) run(command *cobra.Command) error {
	ctx := command.Context()
	if !command.Flags().Changed("dir") {
		dir, err := process.DirOf(ctx, cmp.Or(s.file, installedSidecarFile))
		if err != nil && s.file != "" {
			return fmt.Errorf("%w (--dir asks a running sidecar without its file)", err)
		}
		s.dir, s.file = cmp.Or(dir, s.dir), cmp.Or(s.file, installedSidecarFile)
	}
	answer, err := process.Status(ctx, s.dir)
	if err != nil {
		return fmt.Errorf("%w (%s)", err, s.adviceWithoutAnswer(ctx, err))
	}
	for _, finding := range append(answer.GetFindings(), answer.GetLastError()) {
		if finding != nil {
			finding.Help = siteHelp
		}
	}
	reasons := xslices.Map(answer.GetFindings(), func(f *slimcppb.Finding) string { return reasonText(f.GetReason()) })
	heading := "Not healthy"
	if answer.GetHealthy() {
		heading = "Healthy"
	}
	err = s.printer.Verdict(command, answer.GetHealthy(), heading, s.lines(answer), answer, reasons...)
	if err != nil || answer.GetHealthy() {
		return err
	}
	return exit.NotConvergedError(answer.GetFindings()[0].GetCause())
}

var installedSidecarFile = filepath.Join(site.ServiceDir, "sidecar.yaml")

// adviceWithoutAnswer says what to do about a sidecar that does not answer.
func (s *siteCheck) adviceWithoutAnswer(ctx context.Context, err error) string {
	switch {
	case errors.Is(err, fs.ErrPermission):
		return "run the command with sudo"
	case errors.Is(err, process.ErrHung):
		return "restart the sidecar"
	}
	if _, err := os.Stat(filepath.Join(s.dir, site.SidecarDir)); err == nil {
		return "did you mean " + filepath.Join(s.dir, site.SidecarDir) + "?"
	}
	if text, err := input.ReadFound(ctx, s.file, input.Settings); err == nil {
		if failures, _ := process.Check(ctx, text); len(failures) > 0 {
			return fmt.Sprintf("it cannot start with %s: %v; --dir asks one that still runs", s.file, failures[0])
		}
	}
	return `start it, or restart one from before 0.11.0; "journalctl -u slim-cp-sidecar" has its log, and --config names the file of another`
}

func (s *siteCheck) lines(answer *slimcppb.SiteStatus) []string {
	lines := findingStyle{asWarnings: true}.lines(answer.GetFindings())
	lines = append(lines, "node: "+siteNodeText(answer.GetNode()), "replica: "+siteReplicaText(answer))
	hidden := -maxSiteLinks
	for _, link := range answer.GetLinks() {
		if link.GetUp() && !s.verbose.isOn(s.printer) {
			if hidden++; hidden > 0 {
				continue
			}
		}
		lines = append(lines, "link: "+siteLinkText(link))
	}
	if hidden > 0 {
		lines = append(lines, fmt.Sprintf("and %d more links that are up; --verbose lists them all", hidden))
	}
	for _, certificate := range answer.GetCertificates() {
		lines = append(lines, fmt.Sprintf("certificate: %s, %s, valid until %s",
			certificate.GetUse(), certificate.GetSubject(), time.Unix(certificate.GetExpiresUnixSeconds(), 0).UTC().Format(time.DateOnly)))
	}
	if last := answer.GetLastError(); last != nil {
		lines = append(lines, fmt.Sprintf("last error, at %s: %s", output.NanosText(answer.GetLastErrorUnixNanos()), last.GetCause()),
			"  fix: "+last.GetRemedy())
	}
	return lines
}

func siteNodeText(node *slimcppb.SiteNode) string {
	switch {
	case !node.GetConnected():
		return "not connected"
	case !node.GetAnswers():
		return node.GetNodeId() + ", does not answer"
	}
	return node.GetNodeId() + ", " + output.CountText(int(node.GetApplications()), "connection") + " of applications" +
		output.FormatNonZero(", %d of peers", int(node.GetPeers()))
}

func siteReplicaText(answer *slimcppb.SiteStatus) string {
	replica := answer.GetReplica()
	switch {
	case replica.GetAttached():
		return cmp.Or(fsm.ReplicaName(replica.GetReplicaId()), "one") + " at " + replica.GetAddress()
	case !answer.GetNode().GetConnected():
		return "none, since the sidecar connects only while its node runs"
	}
	text := fmt.Sprintf("none for %v", time.Duration(replica.GetAloneSeconds())*time.Second)
	if hold := replica.GetHoldSeconds(); hold > 0 {
		text += fmt.Sprintf("; the node loses its links after %v", time.Duration(hold)*time.Second)
	}
	return text
}

func siteLinkText(link *slimcppb.SiteLink) string {
	text := "up"
	if !link.GetUp() {
		text = "down"
	}
	if link.GetAccepted() {
		text += ", from "
	} else {
		text += ", to "
	}
	text += cmp.Or(link.GetGroup(), "a site")
	if link.GetAddress() != "" {
		text += " at " + link.GetAddress()
	}
	return text
}
