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
	// maxImportBytes limits the size of the imported data, and leaves space for the rest of the
	// command. encryptionBytes is what encryption adds to a secret. Both are counted in a dry run too,
	// so an import that passes one fits into a log entry.
	maxImportBytes  = cluster.MaxCommandBytes - 8<<10
	encryptionBytes = 64
	// maxSkippedRows is how many unusable rows a plan lists. A file with more is refused.
	maxSkippedRows = 1000
)

// Plan is what an import takes from a database, and what it leaves out.
type Plan struct {
	Source
	// Skipped names each unusable row, with the reason. Notes name the tables or kinds of data that are
	// left out entirely. Neither contains a secret.
	Skipped, Notes []string

	linksBySegment map[string]map[[2]string]bool // each segment's links, as sorted pairs of groups
	secretsByGroup map[string]string
	// predatesSegments is true if the database is too old to have the table of segments.
	predatesSegments bool
}

// Read plans the import of the database at path under a fleet configuration. It leaves a
// copy, with the secrets in plaintext, in the empty directory dir. The caller removes that.
func Read(ctx context.Context, path, dir string, fleet *slimcppb.FleetConfig) (plan *Plan, err error) {
	plan = newPlan()
	if fsm.FileTopology(fleet) {
		// Import nothing: when a file manages the topology, upstream clears its segments and secrets at
		// each start.
		plan.Notes = append(plan.Notes, "segments and secrets: the configuration file manages the topology")
		plan.Source, err = hashAndCopy(path, "")
		return plan, err
	}
	if plan.Source, err = copyDatabase(path, dir); err != nil {
		return nil, err
	}
	rows, err := runImportProgram(ctx, dir)
	if err != nil {
		return nil, err
	}
	if err := plan.addRows(rows); err != nil {
		return nil, err
	}
	// A database without the default segment is incomplete: upstream creates that segment at each
	// start, and never removes it.
	if _, ok := plan.linksBySegment[fsm.DefaultSegment]; !ok && !plan.predatesSegments {
		return nil, fmt.Errorf("it lacks the segment %q, so rows are missing: if it is a copy, copy its -wal file too", fsm.DefaultSegment)
	}
	return plan, plan.checkLimits(fleet.GetLimits())
}

func newPlan() *Plan {
	return &Plan{
		Notes:          []string{"nodes, their connections and routes: nodes register again"},
		linksBySegment: map[string]map[[2]string]bool{}, secretsByGroup: map[string]string{},
	}
}

func (p *Plan) addRows(rows []byte) error {
	for line := range bytes.Lines(rows) {
		var row [4]string
		if json.Unmarshal(line, &row) != nil { // drop the error, which may quote a secret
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
			p.predatesSegments = p.predatesSegments || row[1] == "topology_segments"
			p.Notes = append(p.Notes, fmt.Sprintf("table %.64q: the file is older than this table", row[1]))
		default:
			return errors.New("unexpected output of " + readerProgram + ": install the same version as slim-cp")
		}
		if unusable != nil {
			p.Skipped = append(p.Skipped, unusable.Error())
		}
		if len(p.Skipped)+len(p.Notes) > maxSkippedRows {
			return fmt.Errorf("too many rows are unusable, such as: %s", slices.Concat(p.Skipped, p.Notes)[0])
		}
	}
	return nil
}

func (p *Plan) addSegment(name string) error {
	err := fsm.CheckSegmentName(name)
	if _, known := p.linksBySegment[name]; err == nil && !known {
		p.linksBySegment[name] = nil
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
	if p.linksBySegment[segment] == nil {
		p.linksBySegment[segment] = map[[2]string]bool{}
	}
	p.linksBySegment[segment][[2]string{min(a, b), max(a, b)}] = true
	return nil
}

func (p *Plan) addSecret(group, secret string) error {
	err := fsm.CheckSecret(&slimcppb.GroupSecret{Group: group, Secret: []byte(secret)})
	if err == nil {
		p.secretsByGroup[group] = secret
	}
	return err
}

// checkLimits refuses an import that is too large for one command. It also refuses one that exceeds the
// limits on groups or links, since part of the fleet would then have to wait for capacity.
func (p *Plan) checkLimits(limits *slimcppb.Limits) error {
	command, pairs := p.importCommand(), map[[2]string]bool{}
	for _, links := range p.linksBySegment {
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
	if size := proto.Size(command) + len(p.secretsByGroup)*encryptionBytes; size > maxImportBytes {
		return fmt.Errorf("its topology and secrets need %d bytes, at most %d are accepted: remove some rows and add them after the import", size, maxImportBytes)
	}
	return cmp.Or(within(fsm.LimitGroups, len(slices.Compact(groups))), within(fsm.LimitLinks, len(pairs)))
}

// isEmpty reports whether there is nothing to import: no links, no secrets, and no segment but the default one.
func (p *Plan) isEmpty() bool {
	others := slices.DeleteFunc(p.Segments(), func(name string) bool { return name == fsm.DefaultSegment })
	return len(others)+p.Links(fsm.DefaultSegment)+len(p.secretsByGroup) == 0
}

// Segments returns the names of the segments, in order.
func (p *Plan) Segments() []string { return slices.Sorted(maps.Keys(p.linksBySegment)) }

// Links returns how many links a segment has.
func (p *Plan) Links(segment string) int { return len(p.linksBySegment[segment]) }

// SecretGroups returns the groups that have a secret, in order.
func (p *Plan) SecretGroups() []string { return slices.Sorted(maps.Keys(p.secretsByGroup)) }

// Summary returns the numbers of imported segments, links and secrets, and of skipped rows, in one line.
func (p *Plan) Summary() string {
	links := 0
	for _, segment := range p.linksBySegment {
		links += len(segment)
	}
	return fmt.Sprintf("segments=%d links=%d secrets=%d skipped=%d", len(p.linksBySegment), links, len(p.secretsByGroup), len(p.Skipped))
}

// importCommand returns the ImportDatabase command of the plan, with its secrets in plaintext.
func (p *Plan) importCommand() *slimcppb.ImportDatabase {
	command, indexes := &slimcppb.ImportDatabase{Sha256: p.SHA256}, map[string]uint32{}
	index := func(group string) uint32 {
		if _, known := indexes[group]; !known {
			indexes[group], command.Groups = uint32(len(command.Groups)), append(command.Groups, group)
		}
		return indexes[group]
	}
	for _, name := range p.Segments() {
		segment := &slimcppb.ImportedSegment{Name: name}
		// Sort the links, so that the command has the same size as in a dry run.
		for _, link := range slices.SortedFunc(maps.Keys(p.linksBySegment[name]), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
			segment.Ends = append(segment.Ends, index(link[0]), index(link[1]))
		}
		command.Segments = append(command.Segments, segment)
	}
	for _, group := range p.SecretGroups() {
		command.Secrets = append(command.Secrets, &slimcppb.GroupSecret{Group: group, Secret: []byte(p.secretsByGroup[group])})
	}
	return command
}
