package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// The examples of both programs. Each line is shown in the help of the command that it calls. A test parses them.
const (
	slimCPExamples = `
slim-cp status
slim-cp status --wait --timeout 2m        # in a script, after a change
slim-cp status --group berlin --verbose   # every finding about one group
slim-cp status --wait --expect-groups berlin,paris --expect-nodes 4
slim-cp status --wait   # for a pager
slim-cp status --stale   # without a leader
slim-cp node list
slim-cp node list --sort -status          # those that are not connected first
slim-cp node list --group berlin -o name
slim-cp node show berlin/node-1
slim-cp node drain berlin/node-1   # before you stop it
slim-cp node undrain berlin/node-1
slim-cp node forget berlin/node-1
slim-cp node evict berlin/node-1
slim-cp node allow berlin/node-1
slim-cp ping berlin paris
slim-cp ping berlin/node-1 paris/node-2 --name acme/shop/probe --count 100
slim-cp whoami --token-command ./get-token.sh
slim-cp name list
slim-cp name list --prefix acme/shop/ --group berlin
slim-cp events --since 1h --kind node,link
slim-cp events --group berlin --group paris   # their link
slim-cp events --kind cluster --state failed
slim-cp connection list -n berlin/node-1
slim-cp route list --group berlin
slim-cp route list --all -o wide      # also pending and failed ones, and why
slim-cp route list -n berlin/node-1   # ask the node itself
slim-cp link list
slim-cp link list --group berlin --all -o wide   # also pending and failed ones, and why
slim-cp link add berlin paris
slim-cp link add berlin rome --segment partners
slim-cp link remove berlin paris --dry-run
slim-cp link remove berlin paris
slim-cp segment list
slim-cp segment list --group berlin --verbose
slim-cp segment add partners
slim-cp segment remove partners
slim-cp group invite berlin > berlin.invitation   # on a generated cluster
slim-cp group invite berlin --address slim-cp.example.org:50052 --ca-file ca.pem > berlin.invitation
slim-cp group join berlin.invitation --dir /etc/slim   # at the site, as root
slim-cp group join hub-a.invitation --dir /etc/slim --external-endpoint hub-a.example.org:46359
slim-cp group join -   # reads the invitation from standard input
slim-cp group join - --kubernetes --image registry.example.org/slim-cp:0.11.0 --via 127.0.0.1:50052
slim-cp group configure --dir /etc/slim --low-latency   # at the site, as root
slim-cp group configure --dir /etc/slim --unset low-latency
slim-cp group list
slim-cp group list --sort -node_count   # the largest first
slim-cp group add berlin --secret-file berlin.secret
slim-cp group add berlin --secret-file new.secret --keep-old 7d
slim-cp group remove berlin
slim-cp group evict berlin
slim-cp group allow berlin
slim-cp eviction list
slim-cp invitation list
slim-cp invitation revoke 5d41402abc4b
slim-cp group forget berlin
slim-cp topology show > fleet.yaml
slim-cp topology apply fleet.yaml --dry-run --exit-code   # in CI
slim-cp topology apply fleet.yaml
slim-cp explain link berlin paris
slim-cp explain link berlin paris -o name   # only the reason, such as LINK_FAILED
slim-cp explain route acme/shop/cart berlin
slim-cp troubleshoot a-hub-is-down
slim-cp troubleshoot LINK_UNSTABLE
slim-cp troubleshoot SlimCPQuorumLost
slim-cp troubleshoot certificate expires
slim-cp troubleshoot   # lists the sections
slim-cp cluster init --server cp-1:50051
slim-cp cluster join cp-1:50053 --server cp-2:50051   # cp-2 joins the cluster of cp-1
slim-cp cluster leave --server cp-3:50051
slim-cp cluster remove cp-3
slim-cp cluster allow cp-3
slim-cp cluster promote cp-3
slim-cp cluster demote cp-3
slim-cp cluster transfer-leader cp-2
slim-cp cluster finalize-upgrade
slim-cp cluster status
slim-cp cluster status --wait   # before you restart the next replica
slim-cp cluster recover --config cp-1.yaml   # only says what it would do
slim-cp cluster recover --config cp-1.yaml --yes
slim-cp cluster discard-set-aside   # on the machine of a replica that has repaired itself
slim-cp cluster discard-set-aside --config cp-1.yaml
slim-cp snapshot save backup.snap
slim-cp snapshot save --redact report.snap   # without secrets
slim-cp snapshot list s3://backups/prod
slim-cp snapshot inspect backup.snap
slim-cp snapshot inspect s3://backups/prod   # the newest upload
slim-cp snapshot archive /var/lib/slim-cp/saved | tar -x
slim-cp snapshot restore backup.snap
slim-cp snapshot restore --dry-run backup.snap
slim-cp audit list
slim-cp audit list --sort -time -o json
slim-cp node list --watch
slim-cp link list --all --watch
slim-cp monitor
slim-cp monitor --replica cp-2 --level debug --filter berlin/node-1
slim-cp monitor --no-logs -o json
slim-cp log-level
slim-cp log-level debug --replica cp-2
slim-cp console
slim-cp console --admin 127.0.0.1:50054   # through kubectl port-forward
slim-cp console --no-browser --port 8054   # behind ssh -L 8054:127.0.0.1:8054
slim-cp debug bundle
slim-cp debug bundle report.tar.gz
slim-cp context add local --server 127.0.0.1:50051
slim-cp context add prod --server cp-1:50051,cp-2:50051,cp-3:50051 --tls.ca_file ca.pem --token-file token.txt
slim-cp context use prod
slim-cp context list
slim-cp context remove local
slim-cp config generate cp-1.example.org cp-2.example.org cp-3.example.org --hubs hub-a,hub-b
slim-cp config generate --kubernetes --image registry.example.org/slim-cp:0.11.0 --address cp.example.org
slim-cp config generate cp-4.example.org --remove cp-3   # replace a replica
slim-cp config generate --admin alice --reader bob
slim-cp config generate --remove alice   # revoke her access
slim-cp config generate --hubs hub,hub-b   # add a second hub
slim-cp config generate --renew
slim-cp config check slim-cp.yaml
slim-cp config check slim-cp.yaml --strict -o json   # in CI
slim-cp config explain sessions.failover_grace
slim-cp config explain cluster.raft   # a whole section
`
	slimctlExamples = `
slimctl controller node list
slimctl controller node list --server cp-1:50051 --output json
slimctl controller connection list -n berlin/node-1
slimctl controller route list --all
slimctl controller route list -n berlin/node-1   # ask the node itself
slimctl controller link list -o berlin/node-1
slimctl controller link add berlin paris
slimctl controller link remove berlin paris
slimctl controller segment list
slimctl controller segment add partners
slimctl controller segment remove partners
slimctl controller domain list
slimctl controller domain add berlin --secret-file berlin.secret
slimctl controller domain remove berlin
slimctl controller group list
slimctl controller group add berlin --secret-file berlin.secret
slimctl controller group remove berlin
slimctl config list
slimctl config set basic-auth-creds alice:PASSWORD
slimctl config set server cp-1:50051
slimctl config set timeout 30s
slimctl config set tls-ca-file /etc/slim/ca.pem
slimctl config set tls-cert /etc/slim/alice.pem /etc/slim/alice.key
slimctl config set tls-insecure-skip-verify false
`
)

// addExamples distributes example command lines over the help of a top-level command, such as "node",
// and its subcommands. Each subcommand gets the lines that call it. The top-level command gets the
// first line of each subcommand, in the order of the examples, so that the usual task comes first.
func addExamples(noun *cobra.Command, examples string) {
	for line := range strings.Lines(examples) {
		words := strings.Fields(strings.Replace(line, " controller ", " ", 1))
		if len(words) < 2 || words[1] != noun.Name() {
			continue
		}
		if command, _, err := noun.Find(words[2:]); err == nil && !command.HasSubCommands() {
			if command != noun && command.Example == "" {
				addExample(noun, line)
			}
			addExample(command, line)
		}
	}
}

func addExample(command *cobra.Command, line string) {
	command.Example = strings.TrimPrefix(command.Example+"\n  "+strings.TrimSpace(line), "\n")
}

// addDerivedExamples adds the examples that need the whole tree: for cobra's built-in commands, and for
// commands that only group subcommands.
func addDerivedExamples(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	examples := strings.ReplaceAll(`
PROGRAM help config
PROGRAM completion bash > ~/.local/share/bash-completion/completions/PROGRAM
PROGRAM completion zsh > "${fpath[1]}/_PROGRAM"
PROGRAM completion fish > ~/.config/fish/completions/PROGRAM.fish
PROGRAM completion powershell >> $PROFILE
`, "PROGRAM", root.Name())
	for _, command := range root.Commands() {
		addExamples(command, examples)
		inheritExamples(command)
	}
}

// inheritExamples gives a command without examples the first example of each of its subcommands.
func inheritExamples(command *cobra.Command) {
	own := command.Example != ""
	for _, child := range command.Commands() {
		inheritExamples(child)
		if first, _, _ := strings.Cut(child.Example, "\n"); !own && first != "" {
			addExample(command, first)
		}
	}
}
