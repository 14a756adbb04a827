package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/slim-cp/slim-cp/cmd/cli/client"
	"github.com/slim-cp/slim-cp/cmd/cli/exit"
	"github.com/slim-cp/slim-cp/cmd/cli/output"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/northbound/rows"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// clusterCheck is "cluster status".
type clusterCheck struct {
	client           *client.Client
	printer          *output.Printer
	wait, exitCode   bool
	expectedReplicas uint
}

func clusterStatusCommand(c *client.Client, printer *output.Printer) *cobra.Command {
	s := &clusterCheck{client: c, printer: printer}
	command := &cobra.Command{
		Use:     "status",
		Aliases: []string{"members", "list", "ls"},
		Short:   "Show the replicas, who leads, and how many may fail",
		Long: "Show the replicas, who leads, and how many may fail, as the replica at --server sees it. It needs no leader.\n\n" +
			"With --wait it returns as soon as somebody leads and every replica is healthy, ready and, unless an operator demoted it, " +
			"votes, which is when the next one may be restarted; --" + client.TimeoutFlag + " then limits the whole wait (1m if it is not given). " +
			"A replica that has not joined yet is not missed, so a script that has just started replicas gives --expect-replicas.\n\n" +
			"Exit codes: 0 whatever the answer says; with --wait or --exit-code 4 if nobody leads, or a replica is not healthy, not ready " +
			"or does not vote yet. The message says which.",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error { return s.run(command) },
	}
	command.Flags().BoolVar(&s.wait, "wait", false, "wait until somebody leads and every replica is healthy, ready and votes")
	command.Flags().BoolVar(&s.exitCode, "exit-code", false, "exit with 4 unless somebody leads and every replica is healthy, ready and votes")
	command.Flags().UintVar(&s.expectedReplicas, "expect-replicas", 0, "also need at least this `number` of members; implies --exit-code")
	return command
}

func (s *clusterCheck) run(command *cobra.Command) error {
	query := func(ctx context.Context, api client.API) (*slimcppb.ClusterStatusResponse, error) {
		answer, warnings, err := client.ClusterStatusWithExpiry(ctx, api)
		if err == nil {
			answer.Notes = append(answer.Notes, warnings...)
		}
		return answer, err
	}
	isHealthy := func(answer *slimcppb.ClusterStatusResponse) bool {
		return clusterProblem(answer, s.expectedReplicas) == ""
	}
	answer, _, err := s.client.Poll(command, waitTimeout(s.wait), "cluster status", query, isHealthy)
	if err != nil {
		return err
	}
	if s.printer.Format.IsHumanReadable() || s.printer.Format == output.Name {
		err = s.printer.List(command, clusterListing(s.printer, answer), output.ListOptions{})
	} else {
		err = s.printer.Message(command, "", answer)
	}
	failOnProblem := s.exitCode || s.wait || s.expectedReplicas > 0
	if problem := clusterProblem(answer, s.expectedReplicas); err == nil && failOnProblem && problem != "" {
		return exit.NotConvergedError(replicaIDsToNames(s.printer, answer).Replace(problem))
	}
	return err
}

// clusterProblem returns the first reason why the cluster is not fully healthy, or "" if there is none.
func clusterProblem(answer *slimcppb.ClusterStatusResponse, expected uint) string {
	switch {
	case len(answer.GetReplicas()) == 0:
		return "the replica asked is not a member of a cluster"
	case answer.GetQuorumLost():
		return "the quorum is lost"
	case answer.GetLeaderId() == "":
		return "nobody leads"
	case uint(len(answer.GetReplicas())) < expected:
		return fmt.Sprintf("%d of %d expected replicas are members", len(answer.GetReplicas()), expected)
	}
	for _, replica := range answer.GetReplicas() {
		switch {
		case !replica.GetHealthy():
			return fmt.Sprintf("replica %s is not healthy: %s", replica.GetReplicaId(), output.OrAbsent(output.Printable(replica.GetProblem())))
		case !replica.GetReady():
			return fmt.Sprintf("replica %s is not ready", replica.GetReplicaId())
		case replica.GetRole() == slimcppb.ReplicaRole_REPLICA_ROLE_NON_VOTER:
			return fmt.Sprintf("replica %s does not vote yet", replica.GetReplicaId())
		}
	}
	return ""
}

func clusterListing(printer *output.Printer, answer *slimcppb.ClusterStatusResponse) output.Listing {
	list := output.Listing{
		Columns:     "NAME REPLICA_ID ROLE HEALTH READY APPLIED LAG LAST_CONTACT VERSION SCHEMA SESSIONS ADDRESS REFUSED CERTIFICATE",
		WideColumns: "REPLICA_ID APPLIED LAST_CONTACT SCHEMA ADDRESS", SparseColumns: "REFUSED CERTIFICATE",
		Heading: clusterHeading(printer, answer),
	}
	replicas, names := answer.GetReplicas(), replicaIDsToNames(printer, answer)
	slices.SortStableFunc(replicas, func(a, b *slimcppb.ReplicaStatus) int { return cmp.Compare(a.GetName(), b.GetName()) })
	for _, replica := range replicas {
		added := list.Add(replica, replicaRow(replica)...)
		if sharesName(replica, replicas) && printer.Format == output.Table {
			added.Rows[0][0] = replica.GetReplicaId() // Commands need the id if two members share a name.
		}
		if !replica.GetHealthy() && replica.GetProblem() != "" {
			list.Footer = append(list.Footer, added.Rows[0][0]+": "+names.Replace(replica.GetProblem()))
		}
	}
	list.Footer = append(list.Footer, backupLines(replicas)...)
	return list
}

func clusterHeading(printer *output.Printer, answer *slimcppb.ClusterStatusResponse) string {
	notes, names := "", replicaIDsToNames(printer, answer)
	for _, note := range answer.GetNotes() {
		notes += "\n" + output.Printable(names.Replace(note))
	}
	if len(answer.GetReplicas()) == 0 {
		advice := cmp.Or(output.Printable(answer.GetWaiting()),
			`"slim-cp cluster init" makes one of it, "slim-cp cluster join HOST:PORT" has it join one`)
		return fmt.Sprintf("Replica %s is not a member of a cluster: %s%s", replicaLabel(printer, answer.GetReplicaId()), advice, notes)
	}
	leader := "leader: " + replicaLabel(printer, answer.GetLeaderId())
	switch at := slices.IndexFunc(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool { return r.GetReplicaId() == answer.GetLeaderId() }); {
	case answer.GetQuorumLost() && answer.GetAdvice() == nil: // A replica of 0.10.0 has no note that says so.
		leader = "no leader, quorum lost"
	case answer.GetLeaderId() == "":
		leader = "no leader"
	case at >= 0 && !rows.HasAnswered(answer.GetReplicas()[at]):
		leader += ", which does not answer"
	}
	heading := printer.OnlyWide("cluster: %s\n", output.OrAbsent(answer.GetClusterId())) +
		fmt.Sprintf("%s\nfailure tolerance: %d", leader, answer.GetFailureTolerance()) +
		printer.OnlyWide("\nterm: %d, generation: %d, index: %d, schema: %d",
			answer.GetTerm(), answer.GetGeneration(), answer.GetIndex(), answer.GetSchema())
	heading += notes
	if ahead, behind := splitBySchema(answer, answer.GetSchema()); len(ahead) > 0 && len(behind) == 0 && knowsActiveSchema(answer) {
		heading += "\nAll replicas are upgraded: \"cluster finalize-upgrade\" activates what is new, and ends the way back."
	}
	return heading
}

// knowsActiveSchema reports whether the queried replica has the cluster's current state. A replica that
// is fenced, or has not caught up since its start, reports the schema of an older state.
func knowsActiveSchema(answer *slimcppb.ClusterStatusResponse) bool {
	return slices.ContainsFunc(answer.GetReplicas(), func(r *slimcppb.ReplicaStatus) bool {
		return r.GetReplicaId() == answer.GetReplicaId() && r.GetHealthy() && r.GetReady()
	})
}

// replicaLabel returns the name of a replica, or with -o wide its id.
func replicaLabel(printer *output.Printer, id string) string {
	return cmp.Or(printer.OnlyWide("%s", id), fsm.ReplicaName(id))
}

// replicaIDsToNames returns a Replacer that turns replica ids in a server's text into the names that
// the default table shows. It replaces nothing in other formats, and keeps the ids of members that
// share a name. The answer may be nil.
func replicaIDsToNames(printer *output.Printer, answer *slimcppb.ClusterStatusResponse) *strings.Replacer {
	var pairs []string
	replicas := answer.GetReplicas()
	for _, replica := range replicas {
		if printer.Format == output.Table && replica.GetReplicaId() != "" && !sharesName(replica, replicas) {
			pairs = append(pairs, replica.GetReplicaId(), replica.GetName())
		}
	}
	return strings.NewReplacer(pairs...)
}

func sharesName(replica *slimcppb.ReplicaStatus, all []*slimcppb.ReplicaStatus) bool {
	return slices.ContainsFunc(all, func(other *slimcppb.ReplicaStatus) bool {
		return other != replica && other.GetName() == replica.GetName()
	})
}

// splitBySchema returns the names of the members that support a newer schema than the active one, and
// the names of the remaining members.
func splitBySchema(answer *slimcppb.ClusterStatusResponse, active uint32) (ahead, behind []string) {
	for _, replica := range answer.GetReplicas() {
		if replica.GetSchema() > active {
			ahead = append(ahead, replica.GetName())
		} else {
			behind = append(behind, replica.GetName())
		}
	}
	return ahead, behind
}

// refusedConnectionsText summarises the connections that a replica closed or kept waiting, or returns "" if there were none.
func refusedConnectionsText(ports *slimcppb.PortCounters) string {
	of := func(callers string, counted *slimcppb.ConnectionCounters) string {
		return output.FormatNonZero(", "+callers+": %d idle", counted.GetClosedIdle()) +
			output.FormatNonZero(", "+callers+": %d sent too much", counted.GetClosedTooMuch()) +
			output.FormatNonZero(", "+callers+": %d times full", counted.GetFull())
	}
	return strings.TrimPrefix(of("nodes", ports.GetNodes())+of("operators", ports.GetOperators()), ", ")
}

func replicaRow(replica *slimcppb.ReplicaStatus) []string {
	contact, refused, certificate := output.Absent, output.Absent, output.Absent
	if replica.LastContactMs != nil {
		contact = (time.Duration(replica.GetLastContactMs()) * time.Millisecond).String()
	}
	if replica.Ports != nil { // A replica that does not answer reports no ports.
		refused = cmp.Or(refusedConnectionsText(replica.GetPorts()), output.EmptyCell)
	}
	if replica.GetCertificateUnnamed() {
		certificate = "lacks the name"
	}
	ready := "no"
	if replica.GetReady() {
		ready = "yes"
	}
	number := func(n uint64) string {
		if !rows.HasAnswered(replica) {
			return output.Absent
		}
		return strconv.FormatUint(n, 10)
	}
	return []string{
		replica.GetName(), replica.GetReplicaId(), roleText(replica.GetRole()), replica.GetHealth(), ready,
		number(replica.GetAppliedIndex()), number(replica.GetLag()), contact,
		output.OrAbsent(replica.GetVersion()), number(uint64(replica.GetSchema())),
		number(replica.GetSessions()), replica.GetAddress(), refused, certificate,
	}
}

func roleText(role slimcppb.ReplicaRole) string {
	if text := output.StatusText(role); text != "UNKNOWN" {
		return strings.ToLower(strings.ReplaceAll(text, "_", "-"))
	}
	return output.Absent
}
