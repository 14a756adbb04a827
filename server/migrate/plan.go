package migrate

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// maxImportBytes leaves room for the rest of the command, and encryptionBytes for what
	// encryption adds to a secret. So what passes a dry run fits into the log.
	maxImportBytes  = cluster.MaxCommandBytes - 8<<10
	encryptionBytes = 64
	// maxSkipped rows are named. A file with more unusable rows is refused.
	maxSkipped = 1000
)

// Plan is what an import takes from a database, and what it leaves out.
type Plan struct {
	Source
	// Skipped names each unusable row, with the reason. Notes name what is left out as a
	// whole. Neither has a secret in it.
	Skipped, Notes []string

	segments map[string]map[[2]string]bool // the links of each, with their groups in order
	secrets  map[string]string             // by group
	// beforeSegments says that the file is older than the table of segments.
	beforeSegments bool
}

// Read plans the import of the database at path under a fleet configuration. It leaves a
// copy, with the secrets in plaintext, in the empty directory dir. The caller removes that.
func Read(ctx context.Context, path, dir string, fleet *slimcppb.FleetConfig) (plan *Plan, err error) {
	plan = newPlan()
	if fsm.FileTopology(fleet) {
		// Upstream clears these tables at each start in this mode.
		plan.Notes = append(plan.Notes, "segments and secrets: the configuration file manages the topology")
		plan.Source, err = scan(path, "")
		return plan, err
	}
	if plan.Source, err = copyDatabase(path, dir); err != nil {
		return nil, err
	}
	rows, err := runReader(ctx, dir)
	if err != nil {
		return nil, err
	}
	if err := plan.addRows(rows); err != nil {
		return nil, err
	}
	// Upstream makes this segment at each start, and never removes it.
	if _, ok := plan.segments[fsm.DefaultSegment]; !ok && !plan.beforeSegments {
		return nil, fmt.Errorf("it lacks the segment %q, so rows are missing: if it is a copy, copy its -wal file too", fsm.DefaultSegment)
	}
	return plan, plan.checkLimits(fleet.GetLimits())
}

func newPlan() *Plan {
	return &Plan{
		Notes:    []string{"nodes, their connections and routes: nodes register again"},
		segments: map[string]map[[2]string]bool{}, secrets: map[string]string{},
	}
}

func (p *Plan) addRows(rows []byte) error {
	for line := range bytes.Lines(rows) {
		var row [4]string
		if json.Unmarshal(line, &row) != nil { // the error may quote a secret
			row[0] = ""
		}
		var unusable error
		switch row[0] {
		case "segment":
			unusable = p.addSegment(row[1])
		case "link":
			unusable = p.addLink(row[1], row[2], row[3])
		case "secret":
			unusable = p.addSecret(row[1], row[2])
		case "missing":
			p.beforeSegments = p.beforeSegments || row[1] == "topology_segments"
			p.Notes = append(p.Notes, fmt.Sprintf("table %.64q: the file is older than this table", row[1]))
		default:
			return errors.New("unexpected output of " + readerName + ": install the same version as slim-cp")
		}
		if unusable != nil {
			p.Skipped = append(p.Skipped, unusable.Error())
		}
		if len(p.Skipped)+len(p.Notes) > maxSkipped {
			return fmt.Errorf("too many rows are unusable, such as: %s", slices.Concat(p.Skipped, p.Notes)[0])
		}
	}
	return nil
}

func (p *Plan) addSegment(name string) error {
	err := fsm.CheckSegmentName(name)
	if _, known := p.segments[name]; err == nil && !known {
		p.segments[name] = nil
	}
	return err
}

func (p *Plan) addLink(segment, a, b string) error {
	err := cmp.Or(fsm.CheckSegmentName(segment), fsm.CheckGroup(a), fsm.CheckGroup(b))
	if a == b {
		err = errors.New("a group cannot be linked with itself")
	}
	if err != nil {
		return fmt.Errorf("link of %.64q and %.64q in segment %.64q: %w", a, b, segment, err)
	}
	if p.segments[segment] == nil {
		p.segments[segment] = map[[2]string]bool{}
	}
	p.segments[segment][[2]string{min(a, b), max(a, b)}] = true
	return nil
}

func (p *Plan) addSecret(group, secret string) error {
	err := fsm.CheckSecret(&slimcppb.GroupSecret{Group: group, Secret: []byte(secret)})
	if err == nil {
		p.secrets[group] = secret
	}
	return err
}

// checkLimits refuses a fleet of which a part would wait for room after the move.
func (p *Plan) checkLimits(limits *slimcppb.Limits) error {
	command, pairs := p.command(), map[[2]string]bool{}
	for _, links := range p.segments {
		maps.Copy(pairs, links)
	}
	groups := slices.Concat(command.GetGroups(), p.SecretGroups())
	slices.Sort(groups)
	within := func(limit fsm.Limit, count int) error {
		if count > limit.In(limits) {
			return fmt.Errorf("it has %d %s: raise limits.%s, which is %d", count, limit, limit, limit.In(limits))
		}
		return nil
	}
	if size := proto.Size(command) + len(p.secrets)*encryptionBytes; size > maxImportBytes {
		return fmt.Errorf("its topology and secrets need %d bytes, at most %d are accepted: remove some rows and add them after the import", size, maxImportBytes)
	}
	return cmp.Or(within(fsm.LimitGroups, len(slices.Compact(groups))), within(fsm.LimitLinks, len(pairs)))
}

// empty reports whether there is nothing in it that a new cluster lacks.
func (p *Plan) empty() bool {
	others := slices.DeleteFunc(p.Segments(), func(name string) bool { return name == fsm.DefaultSegment })
	return len(others)+p.Links(fsm.DefaultSegment)+len(p.secrets) == 0
}

// Segments returns the names of the segments, in order.
func (p *Plan) Segments() []string { return slices.Sorted(maps.Keys(p.segments)) }

// Links returns how many links a segment has.
func (p *Plan) Links(segment string) int { return len(p.segments[segment]) }

// SecretGroups returns the groups that have a secret, in order.
func (p *Plan) SecretGroups() []string { return slices.Sorted(maps.Keys(p.secrets)) }

// Summary counts what is imported.
func (p *Plan) Summary() string {
	links := 0
	for _, segment := range p.segments {
		links += len(segment)
	}
	return fmt.Sprintf("segments=%d links=%d secrets=%d skipped=%d", len(p.segments), links, len(p.secrets), len(p.Skipped))
}

// command returns the import with its secrets in plaintext.
func (p *Plan) command() *slimcppb.ImportDatabase {
	command, indexes := &slimcppb.ImportDatabase{Sha256: p.SHA256}, map[string]uint32{}
	index := func(group string) uint32 {
		if _, known := indexes[group]; !known {
			indexes[group], command.Groups = uint32(len(command.Groups)), append(command.Groups, group)
		}
		return indexes[group]
	}
	for _, name := range p.Segments() {
		segment := &slimcppb.ImportedSegment{Name: name}
		// In order, so that the size is the same as in a dry run.
		for _, link := range slices.SortedFunc(maps.Keys(p.segments[name]), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
			segment.Ends = append(segment.Ends, index(link[0]), index(link[1]))
		}
		command.Segments = append(command.Segments, segment)
	}
	for _, group := range p.SecretGroups() {
		command.Secrets = append(command.Secrets, &slimcppb.GroupSecret{Group: group, Secret: []byte(p.secrets[group])})
	}
	return command
}
