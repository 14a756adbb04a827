package ensemble_test

import (
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/slim-cp/slim-cp/internal/simulator"
)

// The ids are those of pods of a Deployment, and the addresses those of a cloud's load balancers.
func TestDefaultOutputFitsATerminal(t *testing.T) {
	const hub, site, lost, pod = "eu-central-1", "factory-stuttgart", "ap-southeast-2", "slim-7d9f8b6c54-x2x9"
	e := formInviting(t, secretsFile(hub+": "+hubSecret+", "+site+": "+oldSecret+", "+lost+": "+oldSecret))
	for _, group := range [][2]string{{hub, hubSecret}, {site, oldSecret}, {lost, oldSecret}} {
		for _, letter := range []string{"k", "m", "q"} {
			node := e.prove(group[0], pod+letter, group[1], func(options *simulator.NodeOptions) {
				options.TLS = e.ca.Trust()
				options.TLS.ServerName = "127.0.0.1"
				options.ExternalEndpoint = "a1b2c3d4e5f6" + letter + "-1234567890." + group[0] + ".elb.example:46357"
			})
			node.Announce(simulator.InstanceName("acme", "payments", "fraud-detection"))
		}
	}
	e.converged()
	node := site + "/" + pod + "k"
	e.operate("b", "node", "drain", node)
	e.operate("b", "group", "add", site, newSecret, "--keep-old", "1d")
	e.invite("warehouse-rotterdam")
	e.operate("b", "group", "evict", lost)
	e.shows("status", "6 of 6 nodes", "[OLD_SECRET]", "[NODE_REFUSED]")

	// The id of the cluster is a field, and no part of a sentence.
	long := regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\d\dT\d\d:\d\d:\d\dZ|NULL_COMPONENT`)
	clusterID := regexp.MustCompile(`(?m)^ *cluster: \S+$`)
	for command, onlyWide := range map[string]string{
		"node list": "ENDPOINT  ", "node show " + hub + "/" + pod + "k": "s ago)", "node show " + node: "s ago)",
		"link list": "LINK_ID", "link list --all": "LINK_ID", "route list": "LINK_ID", "route list --all": "LINK_ID",
		"route list -n " + node: "LINK_ID", "connection list -n " + node: "LINK_ID", "name list": "NODE_COUNT", "name list -v": "NODE_COUNT",
		"group list": "", "group list -v": "", "segment list": "LINK_COUNT", "segment list -v": "LINK_COUNT",
		"events": "Z  link", "audit list": "REQUEST_ID", "eviction list": "Z  ", "invitation list": "Z  ",
		"status": "at index", "status -v": "at index", "cluster status": "term: ", "cluster init": "", "whoami": "",
		"explain link " + hub + " " + site: "", "explain link " + hub + " " + lost: "", "explain route acme/payments/fraud-detection " + site: "",
		"explain route org/" + hub + "/" + pod + "k " + site: "", "snapshot save " + t.TempDir() + "/saved": "tombstones",
	} {
		stdout, stderr, _ := e.try("b", strings.Fields(command)...)
		if t.Logf("%s\n%s", command, stdout); stdout == "" {
			t.Errorf("%s prints nothing: %s", command, stderr)
		}
		for line := range strings.SplitSeq(clusterID.ReplaceAllString(stdout, ""), "\n") {
			// Sentences are wrapped only on a terminal, which package cli tests.
			isTable := strings.Contains(stdout, "\n  ---")
			if isTable && utf8.RuneCountInString(line) > 100 || long.MatchString(line) {
				t.Errorf("%s prints a line that is too long, or has a whole id or time:\n%s", command, line)
			}
		}
		if wide, _, _ := e.try("b", strings.Fields(command+" -o wide")...); onlyWide != "" && (!strings.Contains(wide, onlyWide) || strings.Contains(stdout, onlyWide)) {
			t.Errorf("%s: only -o wide should show %q:\n%s", command, onlyWide, wide)
		}
	}
	if found := e.operate("b", "status"); !regexp.MustCompile(site + `/.*\[OLD_SECRET\]`).MatchString(found) {
		t.Errorf("in a pipe, a finding and its reason are not on one line:\n%s", found)
	}
	e.says([]string{"link", "add", hub, hub}, "!domain")
}
