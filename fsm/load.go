package fsm

import (
	"errors"
	"fmt"

	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// loader builds tables from a snapshot's records. It uses the same functions as Apply, so that only one
// piece of code maintains the indexes.
type loader struct {
	tables      tables
	applier     *applier
	stateRecord *slimcppb.StateRecord
	validator   validator
	// serviceRecords are the name records that also carry the revision or root of their service.
	serviceRecords []*slimcppb.NameRecord
	recordsRead    [len(recordKinds)]int // by position in recordKinds
}

// recordKinds are the display names of the kinds of records of which a state can have many.
var recordKinds = [...]string{
	"nodes", "links", "names", "tombstones", "ended sessions", "segments", "secrets", "tokens", "replicas", "requests", "unlinked groups",
	"changes", "evictions", "eviction counts",
}

// tableSizes returns how many records of each kind a state has.
func (t *tables) tableSizes() [len(recordKinds)]int {
	return [...]int{
		t.nodes.len(), t.links.len(), t.names.len(), t.tombstones.len(), t.ended.len(),
		t.segments.len(), t.secrets.len(), t.tokens.len(), t.replicas.len(), t.requestOrder.len(), t.unlinked.len(),
		t.history.len(), t.evictions.len(), t.evictionCounts.len(),
	}
}

func newLoader(header *slimcppb.SnapshotHeader) *loader {
	l := &loader{tables: newTables()}
	l.tables.meta = meta{
		ClusterID: header.GetClusterId(), Generation: header.GetGeneration(),
		Index: header.GetIndex(), Term: header.GetTerm(), ActiveSchema: max(1, header.GetSchema()),
	}
	l.applier = &applier{tables: &l.tables, changes: &Changes{}}
	l.validator.tables = &l.tables
	return l
}

// load adds a record to the tables. An invalid record is noted as a problem and loading goes on, so
// that all problems of a file are reported.
func (l *loader) load(record *slimcppb.SnapshotRecord) {
	if err := l.add(record); err != nil {
		l.validator.addProblem("%v", err)
	}
	l.applier.changes = &Changes{}
}

func (l *loader) add(record *slimcppb.SnapshotRecord) error {
	if kind := kindOf(record); kind >= 0 {
		l.recordsRead[kind]++
	}
	switch r := record.GetRecord().(type) {
	case *slimcppb.SnapshotRecord_State:
		if l.stateRecord != nil {
			return errors.New("there are two state records")
		}
		l.stateRecord = r.State
	case *slimcppb.SnapshotRecord_Fleet:
		l.tables.fleet = r.Fleet
	case *slimcppb.SnapshotRecord_RenderedSegments:
		if l.tables.rendered != nil {
			return errors.New("there are two records of rendered segments")
		}
		l.tables.rendered = r.RenderedSegments
	case *slimcppb.SnapshotRecord_Node:
		node, err := nodeFromProto(r.Node)
		if err != nil {
			return err
		}
		if err := l.applier.checkNodeID(node.Group, node.LocalID); err != nil {
			return err
		}
		l.tables.nodes.set(node)
	case *slimcppb.SnapshotRecord_Link:
		l.applier.setLink(linkFromProto(r.Link))
	case *slimcppb.SnapshotRecord_Name:
		name, err := nameRecordFromProto(r.Name)
		if err != nil {
			return err
		}
		l.loadName(name)
		if r.Name.GetServiceRevision() > 0 || r.Name.GetServiceRoot() != "" {
			l.serviceRecords = append(l.serviceRecords, r.Name)
		}
	case *slimcppb.SnapshotRecord_Tombstone:
		tombstone, err := tombstoneFromProto(r.Tombstone)
		if err != nil {
			return err
		}
		l.tables.tombstones.set(tombstone)
	case *slimcppb.SnapshotRecord_EndedSession:
		l.applier.addEndedSession(endedSession{
			name: sessionNameFromProto(r.EndedSession.GetSession()), index: r.EndedSession.GetIndex(),
		})
	case *slimcppb.SnapshotRecord_Segment:
		l.tables.segments.set(segmentFromProto(r.Segment))
	case *slimcppb.SnapshotRecord_Secret:
		l.tables.secrets.set(secretFromProto(r.Secret.GetSecret(), r.Secret.GetIndex()))
	case *slimcppb.SnapshotRecord_Token:
		l.applier.setToken(usedToken{
			hash: string(r.Token.GetHash()), session: sessionNameFromProto(r.Token.GetSession()),
			expires: timeFromProto(r.Token.GetExpiresUnixNanos()),
		})
	case *slimcppb.SnapshotRecord_Replica:
		l.tables.replicas.set(replicaFromProto(r.Replica))
	case *slimcppb.SnapshotRecord_Request:
		l.applier.setRequest(requestFromProto(r.Request))
	case *slimcppb.SnapshotRecord_UnlinkedGroup:
		l.tables.unlinked.set(UnlinkedGroup{Group: r.UnlinkedGroup.GetGroup(), NextPeer: r.UnlinkedGroup.GetNextPeer()})
	case *slimcppb.SnapshotRecord_Eviction:
		l.tables.evictions.set(evictionFromProto(r.Eviction))
	case *slimcppb.SnapshotRecord_EvictionCount:
		l.tables.evictionCounts.set(evictionCount{r.EvictionCount.GetGroup(), r.EvictionCount.GetCount()})
	case *slimcppb.SnapshotRecord_Change:
		l.tables.history.rest = append(l.tables.history.rest, changeFromProto(r.Change))
	default:
		return fmt.Errorf("%w in a snapshot", ErrUnknownCommand)
	}
	return nil
}

// kindOf returns the position of a record's kind in recordKinds, or a negative number for the kinds
// that occur only once.
func kindOf(record *slimcppb.SnapshotRecord) int {
	kind := int(record.ProtoReflect().WhichOneof(record.ProtoReflect().Descriptor().Oneofs().Get(0)).Number()) - 3
	if kind >= len(recordKinds) {
		return -1
	}
	return kind
}

func (l *loader) loadName(name *NameRecord) {
	name.away = l.tables.allAnnouncersAway(name.Announcers) // a snapshot has its nodes before its names
	l.tables.loadInstance(name)
	l.tables.names.set(name)
	for _, announcer := range name.Announcers {
		l.tables.namesOfNode.set(nodeNameKey{node: announcer.NodeID, name: name.Name})
	}
}

// finishServices sets the revision and root of each service and resets its caches, once all its
// instances are loaded.
func (l *loader) finishServices() {
	for _, record := range l.serviceRecords {
		name, _ := nameFromProto(record.GetName()) // add has already validated the name
		s := l.tables.serviceOf(&name)
		if s == nil {
			l.validator.addProblem("name %s describes a service, and has no other instance", name)
			continue
		}
		s.revision, s.root = record.GetServiceRevision(), record.GetServiceRoot()
		l.validator.checkIndex(s.revision, "the revision of the service of name %s", name)
		if err := checkGroup(s.root); err != nil {
			l.validator.addProblem("the root of the service of name %s: %v", name, err)
		}
	}
	for entry := range scan(l.tables.services) {
		entry.resetCaches()
	}
}

// finish builds the indexes and validates the whole state. For an external file it also checks that
// operators could have applied its fleet configuration.
func (l *loader) finish(external bool) error {
	if l.stateRecord == nil {
		l.validator.addProblem("state record is absent")
		return l.validator.err()
	}
	l.applier.loading = true // the topology is expanded once, at the end
	for node := range scan(l.tables.nodes) {
		l.applier.indexSessions(nil, node)
		l.applier.indexLostServices(nil, node)
		l.applier.updateGroupCounts(nil, node)
	}
	l.tables.graph = l.tables.buildGraph(l.applier.presentGroups())
	l.tables.blocked = l.tables.computeBlockedPairs()
	l.tables.graph = l.tables.graph.Avoiding(l.tables.blocked).Bypassing(l.tables.computeBypassed())
	l.tables.compileRules()
	l.finishServices()
	m := &l.tables.meta
	m.Clock = timeFromProto(l.stateRecord.GetClockUnixNanos())
	m.LeaderTerm, m.LeaderReplica, m.LeaderBoot = l.stateRecord.GetLeaderTerm(), l.stateRecord.GetLeaderReplica(), l.stateRecord.GetLeaderBoot()
	m.TreesRevision, m.FleetRevision = l.stateRecord.GetTreesRevision(), l.stateRecord.GetFleetRevision()
	m.TreesChangedAt = timeFromProto(l.stateRecord.GetTreesChangedUnixNanos())
	m.ImportedDatabase, m.ForeignIndex = l.stateRecord.GetImportedDatabase(), l.stateRecord.GetForeignIndex()
	l.tables.membershipKeys, l.tables.lockouts = l.stateRecord.GetMembershipKeys(), l.stateRecord.GetLockouts()
	l.tables.lineage, l.tables.pastSecrets = l.stateRecord.GetLineage(), newPastSecrets(l.stateRecord.GetPastSecrets())
	l.tables.invitations, l.tables.nameLimit = l.stateRecord.GetInvitations(), l.stateRecord.GetNameLimit()
	for kind, size := range l.tables.tableSizes() {
		if read := l.recordsRead[kind]; read > size {
			l.validator.addProblem("%d records of %s, and %d of them are there twice or too many", read, recordKinds[kind], read-size)
		}
	}
	l.validator.validateState()
	if external {
		l.validator.validateFleetConfig()
	}
	return l.validator.err()
}
