package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/slim-cp/slim-cp/internal/config/namerules"
	"github.com/slim-cp/slim-cp/internal/text/shorten"
	"github.com/slim-cp/slim-cp/internal/text/unicode15"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxCounterValue is the upper bound of every index, term and counter in a state. No real value comes
	// near it, and adding to a value below it cannot overflow.
	maxCounterValue = 1 << 62
	// maxRestoreLead is by how much a snapshot's index, term and generation may exceed those of the
	// cluster that restores it. That is far more than a cluster ever reaches, yet small enough that a
	// lagging replica can still follow.
	maxRestoreLead = 1 << 39
	// maxProblems is the most problems that are reported for one state.
	maxProblems = 100
	// consistentIndexSchema is the first schema in which a restored state never has a request result
	// with a later index, or a leader with a later term, than the state itself. The version before it
	// wrote such states, which stayed so until the next log entry.
	consistentIndexSchema = 2
	// maxShownBytes is the length above which a value is shortened in a message.
	maxShownBytes = 64
)

// StateError lists what is wrong with a state, at most 100 lines.
type StateError struct {
	Problems []string
}

// Error returns the first problem and the number of further ones, in one line.
func (e *StateError) Error() string {
	if n := len(e.Problems); n > 1 {
		return fmt.Sprintf("%s (and %d more problems)", e.Problems[0], n-1)
	}
	return e.Problems[0]
}

// validator scans a whole state and collects its problems. The same checks run for external snapshots,
// for the newest snapshot at a start, and in the tests of Apply.
type validator struct {
	*tables
	problems []string
}

func (v *validator) addProblem(format string, args ...any) {
	if len(v.problems) < maxProblems {
		v.problems = append(v.problems, fmt.Sprintf(format, args...))
	}
}

func (v *validator) err() error {
	if len(v.problems) == 0 {
		return nil
	}
	return &StateError{Problems: v.problems}
}

// validateState checks what must be true of every state: that its numbers and records are valid, and
// agree with each other and with the indexes. Its cost is linear in the size of the tables.
func (v *validator) validateState() {
	v.validateMeta()
	v.validateNodes()
	v.validateEvictions()
	v.validateLockouts()
	v.validateInvitations()
	v.validatePastSecrets()
	v.validateLinks()
	v.validateNames()
	v.validateOtherRecords()
	v.validateMembershipKeys()
	v.validateRenderedSegments()
	v.validateImport()
	v.checkLinkInvariants()
	v.checkNodeInvariants()
	v.checkNameInvariants()
}

// checkBound adds a problem if n exceeds maxCounterValue. It checks the numbers that have no tighter bound.
func (v *validator) checkBound(n uint64, format string, args ...any) {
	if n > maxCounterValue {
		v.addProblem("%s is %d, which is beyond every number of a state", fmt.Sprintf(format, args...), n)
	}
}

// checkIndex adds a problem if the log index n is beyond the state's own index.
func (v *validator) checkIndex(n uint64, format string, args ...any) {
	if n > v.meta.Index {
		v.addProblem("%s is %d, and the state's index is %d", fmt.Sprintf(format, args...), n, v.meta.Index)
	}
}

func (v *validator) validateMeta() {
	m := &v.meta
	v.checkBound(m.Index, "the index")
	v.checkBound(m.Term, "the term")
	v.checkBound(m.Generation, "the generation")
	if m.ClusterID != "" && m.Generation == 0 {
		v.addProblem("the generation is 0, and the cluster has an id")
	}
	v.checkBound(m.LeaderTerm, "the leader's term")
	if m.LeaderTerm > m.Term && m.ActiveSchema >= consistentIndexSchema {
		v.addProblem("the leader's term is %d, and the state's term is %d", m.LeaderTerm, m.Term)
	}
	v.validateLineage()
	v.checkIndex(m.TreesRevision, "the revision of the trees")
	v.checkIndex(m.FleetRevision, "the revision of the fleet configuration")
	if nanos := timeToProto(m.Clock); nanos < 0 || nanos > maxCounterValue {
		v.addProblem("the clock is %s", m.Clock.Format(time.RFC3339))
	}
}

func (v *validator) validateNodes() {
	for node := range v.Nodes() {
		if node.State < NodePresent || node.State > NodeLeaving {
			v.addProblem("node %q is in state %d, which there is not", node.ID, node.State)
		}
		v.checkIndex(max(node.Acked, node.AckedEarlier), "what node %q confirmed", node.ID)
		v.validateDetails(node.Details, node.ID)
		if node.LastSession.Away && node.Connected() {
			v.addProblem("node %q is away with %d sessions", node.ID, len(node.Sessions))
		}
		if faults := node.SiblingFaults; faults != nil {
			v.checkIndex(faults.Index, "the look at the siblings of node %q", node.ID)
		}
		if node.LastSession.Credential != "" && v.meta.ActiveSchema < lastCredentialSchema {
			v.addProblem("node %q has the credential of its last session, which schema %d does not know", node.ID, v.meta.ActiveSchema)
		}
		v.validateLastNames(node)
		v.validateLostServices(node)
		v.validateAsideAndDrain(node)
		if len(node.StaleLinks) > MaxFailures {
			v.addProblem("node %q has %d links with stale routes, at most %d are kept", node.ID, len(node.StaleLinks), MaxFailures)
		}
		v.checkIndex(node.Releasing, "the last link that node %q lost", node.ID)
		for _, session := range node.Sessions {
			v.validateSessionName(session.Name, node.ID)
			v.checkBound(session.Epoch, "the epoch of a session of node %q", node.ID)
			v.checkBound(session.Sequence, "the sequence number of a session of node %q", node.ID)
			v.validateDetails(session.Details, node.ID)
		}
		if last := node.LastSession; !last.Name.IsZero() {
			v.validateSessionName(last.Name, node.ID)
			v.checkIndex(last.Index, "the end of the last session of node %q", node.ID)
			if _, known := slimcppb.LossReason_name[int32(last.Reason)]; !known {
				v.addProblem("the last session of node %q ended for reason %d, which there is not", node.ID, last.Reason)
			}
		}
		if n := len(node.Failures); n > MaxFailures {
			v.addProblem("node %q has %d failed routes, at most %d are kept", node.ID, n, MaxFailures)
		}
		for _, failure := range node.Failures {
			v.checkBound(failure.Revision, "the revision of a failed route of node %q", node.ID)
		}
	}
}

func (v *validator) validateSessionName(name SessionName, nodeID string) {
	v.checkBound(name.Counter, "the number of a session of node %q", nodeID)
	if name.ReplicaID == "" {
		v.addProblem("a session of node %q is on no replica", nodeID)
	}
}

func (v *validator) validateDetails(details []ConnectionDetail, nodeID string) {
	for _, detail := range details {
		if _, known := slimcppb.AuthMethod_name[int32(detail.AuthMethod)]; !known {
			v.addProblem("a connection of node %q has the authentication method %d, which there is not", nodeID, detail.AuthMethod)
		}
	}
}

func (v *validator) validateLinks() {
	for link := range v.Links() {
		if link.ID == "" {
			v.addProblem("a link of %s~%s has no id", link.SourceGroup, link.DestGroup)
		}
		if link.Status < LinkPending || link.Status > LinkDeleted {
			v.addProblem("link %s has the status %d, which there is not", link.ID, link.Status)
		}
		if _, known := slimcppb.AuthMethod_name[int32(link.AuthMethod)]; !known {
			v.addProblem("link %s has the authentication method %d, which there is not", link.ID, link.AuthMethod)
		}
		if link.FailedDial != nil && v.meta.ActiveSchema < failedDialSchema {
			v.addProblem("link %s has the cause of a failed dial, which schema %d does not know", link.ID, v.meta.ActiveSchema)
		}
		v.checkIndex(link.SourceRevision, "the revision of link %s at its source", link.ID)
		v.checkIndex(link.DestRevision, "the revision of link %s at its end", link.ID)
		v.checkIndex(link.HungAt, "the hung dial of link %s", link.ID)
	}
}

func (v *validator) validateNames() {
	for record := range v.Names() {
		v.checkIndex(record.Revision, "the revision of name %s", record.Name)
		for _, announcer := range record.Announcers {
			v.validateAnnouncer(&announcer, record.Name)
		}
	}
	for tombstone := range v.Tombstones() {
		v.checkIndex(tombstone.Revision, "the revision of the withdrawn name %s", tombstone.Name)
		v.validateAnnouncer(&tombstone.Announcer, tombstone.Name)
	}
}

func (v *validator) validateAnnouncer(announcer *Announcer, name Name) {
	v.checkIndex(announcer.First.Index, "the first announcement of name %s by node %q", name, announcer.NodeID)
	v.checkIndex(announcer.SaidAt, "the last announcement of name %s by node %q", name, announcer.NodeID)
	v.checkIndex(announcer.UnverifiedAt, "the unverified withdrawal of name %s by node %q", name, announcer.NodeID)
	v.checkBound(announcer.Epoch, "the epoch of name %s at node %q", name, announcer.NodeID)
}

func (v *validator) validateOtherRecords() {
	for ended := range scan(v.ended) {
		v.checkBound(ended.name.Counter, "the number of an ended session")
		v.checkIndex(ended.index, "the end of a session")
	}
	for segment := range scan(v.segments) {
		if segment.Name == "" {
			v.addProblem("a segment has no name")
		}
		for i, edge := range segment.Edges {
			if edge[0] >= edge[1] || i > 0 && compareEdges(segment.Edges[i-1], edge) >= 0 {
				v.addProblem("the links of segment %q are out of order", segment.Name)
			}
			for _, group := range edge {
				v.validateGroupName(group, "a link of segment %q", segment.Name)
			}
		}
	}
	for secret := range scan(v.secrets) {
		v.validateGroupName(secret.Group, "a secret")
		if secret.KeyID == "" && len(secret.Value) < MinSecretBytes {
			v.addProblem("the secret of group %q is shorter than %d bytes", secret.Group, MinSecretBytes)
		}
		if err := checkOldSecret(secret.Proto()); err != nil {
			v.addProblem("the old secret of group %q is invalid: %v", secret.Group, err)
		}
		v.checkIndex(secret.Index, "the beginning of the secret of group %q", secret.Group)
	}
	for token := range scan(v.tokens) {
		v.checkBound(token.session.Counter, "the number of the session of a token")
	}
	for replica := range scan(v.replicas) {
		if replica.ID == "" {
			v.addProblem("a replica has no id")
		}
		v.checkIndex(replica.Confirmed, "the end of the log of replica %q", replica.ID)
		if len(replica.Failure) > maxChangeTextBytes {
			v.addProblem("replica %q has a failure of %d bytes, at most %d are kept", replica.ID, len(replica.Failure), maxChangeTextBytes)
		}
	}
	for unlinked := range scan(v.unlinked) {
		v.validateGroupName(unlinked.Group, "links that are to be made")
	}
	if v.history.len() > MaxHistory {
		v.addProblem("the history has %d changes, at most %d are accepted", v.history.len(), MaxHistory)
	}
	for _, change := range v.History() {
		v.checkIndex(change.Index, "a change")
	}
	for result := range scan(v.requestOrder) {
		within := v.checkIndex
		if v.meta.ActiveSchema < consistentIndexSchema {
			within = v.checkBound
		}
		within(result.request.index, "the result of request %q", result.id)
		if len(result.id) > MaxRequestIDBytes {
			v.addProblem("the id of a request has %d bytes, at most %d are accepted", len(result.id), MaxRequestIDBytes)
		}
	}
}

// validateRenderedSegments checks the stored output of the topology's template.
func (v *validator) validateRenderedSegments() {
	r, source := v.rendered, v.fleet.GetTopology().GetSegmentsTemplate()
	switch {
	case r == nil:
		return
	case source == "":
		v.addProblem("there are rendered segments, and no template")
	case !bytes.Equal(r.GetTemplate(), templateHash(source)):
		v.addProblem("the rendered segments are of another template")
	case len(r.GetGroups()) != sha256.Size:
		v.addProblem("the rendered segments are of no set of groups")
	case len(r.GetError()) > maxRenderedErrorBytes:
		v.addProblem("the error of the template has %d bytes, at most %d are accepted", len(r.GetError()), maxRenderedErrorBytes)
	}
}

func (v *validator) validateGroupName(group, format string, args ...any) {
	err := checkGroup(group)
	if group == "" {
		err = fmt.Errorf("%w: it is empty", ErrBadID)
	}
	if err != nil {
		v.addProblem("the group of %s: %v", fmt.Sprintf(format, args...), err)
	}
}

// validateNotTooFarAhead checks that a snapshot's index, term and generation are not too far above those
// of the cluster that is to restore it.
func (v *validator) validateNotTooFarAhead(present *meta) {
	for _, number := range []struct {
		what      string
		file, own uint64
	}{
		{"index", v.meta.Index, present.Index},
		{"term", v.meta.Term, present.Term},
		{"generation", v.meta.Generation, present.Generation},
	} {
		if number.file > maxRestoreLead && number.file-maxRestoreLead > number.own {
			v.addProblem("the %s is %d, too far above %d, which is the cluster's", number.what, number.file, number.own)
		}
	}
}

// FleetProblems validates a fleet configuration, and returns one line for each problem. It is applied
// to operators' changes and to external snapshots, since a setting that this version does not support
// would keep every node out.
func FleetProblems(config *slimcppb.FleetConfig) []string {
	var problems []string
	addProblem := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }
	auth := config.GetRegistrationAuth()
	switch {
	case auth != "" && auth != NoAuth && auth != SharedSecret && auth != SPIREAuth: // "" also means NoAuth
		addProblem("registration_auth %q: accepted are %q, %q and %q", shortenValue(auth), NoAuth, SharedSecret, SPIREAuth)
	case auth != SharedSecret && len(config.GetSecrets()) > 0:
		addProblem("secrets: accepted only with registration_auth %q", SharedSecret)
	}
	if UsesTemplate(config) && len(config.GetTopology().GetSegments()) > 0 {
		addProblem("'links', 'segments', and 'segments-template' are mutually exclusive in topology config")
	}
	for _, secret := range config.GetSecrets() {
		if err := CheckSecret(secret); err != nil {
			addProblem("%v", err)
		}
	}
	rules, faults := namerules.Compile(config.GetNames(), CheckGroup)
	for _, fault := range faults {
		addProblem("%v", fault)
	}
	for _, fault := range namerules.CheckRequired(config.GetRequiredServices()) {
		service := config.GetRequiredServices()[fault.RuleIndex].GetService()
		addProblem("min_instances of %s: %v", unicode15.Quote(shortenValue(service)), fault.Err)
	}
	if key, err := namerules.CheckGuard(config.GetGuard(), rules, CheckGroup); err != nil {
		addProblem("guard.%s: %v", key, err)
	}
	problems = append(problems, groupConnectionProblems(config.GetGroupConnections())...)
	graces := config.GetGraces()
	for _, ms := range []uint64{
		graces.GetFailoverMs(), graces.GetDepartureMs(), graces.GetReplicaMs(),
		graces.GetDetachedMs(), graces.GetTombstoneMs(), graces.GetNodeRetentionMs(), graces.GetHoldMs(),
	} {
		if ms > math.MaxInt64/uint64(time.Millisecond) {
			addProblem("a grace of %d ms is longer than a time can be", ms)
		}
	}
	return problems
}

// CheckSecret returns an error if no node could register with a secret.
func CheckSecret(secret *slimcppb.GroupSecret) error {
	group := secret.GetGroup()
	switch err := checkGroup(group); {
	case group == "":
		return errors.New("secrets: group must not be empty")
	case strings.Contains(group, ":") || strings.ContainsFunc(group, unicode15.IsSpace):
		return fmt.Errorf("no token can name group %s: ':' and white space are not accepted beside shared secrets", unicode15.Quote(shortenValue(group)))
	case err != nil:
		return fmt.Errorf("secrets: %w", err)
	case secret.GetKeyId() == "" && len(secret.GetSecret()) < MinSecretBytes:
		return fmt.Errorf("secret of group '%s' is too short: it must have at least %d bytes", group, MinSecretBytes)
	}
	return checkOldSecret(secret)
}

func checkOldSecret(secret *slimcppb.GroupSecret) error {
	switch old := secret.GetOld(); {
	case old == nil:
		return nil
	case old.GetGroup() != secret.GetGroup() || old.GetOld() != nil:
		return fmt.Errorf("secrets: group '%s' can have one old secret, of its own", secret.GetGroup())
	}
	return CheckSecret(secret.GetOld())
}

// shortenValue shortens a long value for a message, and appends its full length.
func shortenValue(value string) string { return shorten.Value(value, maxShownBytes) }

// validateFleetConfig checks the fleet configuration of an external snapshot.
func (v *validator) validateFleetConfig() {
	for _, problem := range FleetProblems(v.fleet) {
		v.addProblem("fleet configuration: %s", problem)
	}
	groups := len(v.TemplateGroups())
	if v.rendered.GetError() != "" || v.TemplateOutdated() {
		groups = 1 // the segments were rendered for other groups, which may have been fewer, so assume the lowest cost
	}
	if err := checkRenderedSegments(v.rendered.GetSegments(), groups); err != nil {
		v.addProblem("%v", err)
	}
}
