package fsm

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm/topology"
	"github.com/slim-cp/slim-cp/internal/shorten"
	"github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

const (
	// TemplateSchema is another name of HistorySchema, which commands with a template need.
	TemplateSchema = HistorySchema
	// MaxRenderedSegments bounds the segments that a template is rendered to.
	MaxRenderedSegments = 10_000
	// maxRenderedBytes bounds them encoded: they have to fit into a command, together
	// with the rest of a fleet configuration.
	maxRenderedBytes = 256 << 10
	// maxRenderedError bounds the text of an error.
	maxRenderedError = 1 << 10
)

// ErrGroupsChanged says that a template was rendered for another set of groups. It is
// to be rendered again.
var ErrGroupsChanged = errors.New("the topology's template was rendered for other groups")

// NewRenderedSegments is what a template was rendered to for groups, which must be in
// order. Apply accepts it only as long as they are the present ones. It is an error if
// the segments are too many.
func NewRenderedSegments(source string, groups []string, segments []*slimcppb.Segment) (*slimcppb.RenderedSegments, error) {
	if err := checkRendered(segments, len(groups)); err != nil {
		return nil, err
	}
	return &slimcppb.RenderedSegments{Template: templateHash(source), Groups: groupsHash(groups), Segments: segments}, nil
}

// FailedSegments says that a template could not be rendered for groups.
func FailedSegments(source string, groups []string, err error) *slimcppb.RenderedSegments {
	return &slimcppb.RenderedSegments{
		Template: templateHash(source), Groups: groupsHash(groups), Error: shorten.Beginning(err.Error(), maxRenderedError),
	}
}

// checkRendered bounds what the segments cost every replica.
func checkRendered(segments []*slimcppb.Segment, groups int) error {
	if len(segments) > MaxRenderedSegments {
		return fmt.Errorf("segments-template rendered %d segments, at most %d are accepted", len(segments), MaxRenderedSegments)
	}
	size := proto.Size(&slimcppb.Topology{Segments: segments})
	if size > maxRenderedBytes {
		return fmt.Errorf("segments-template rendered segments of %d bytes, at most %d are accepted", size, maxRenderedBytes)
	}
	if err := topology.CheckCost(segments, groups); err != nil {
		return fmt.Errorf("segments-template rendered %w", err)
	}
	return nil
}

// CheckTopology refuses segments of a file that would cost every replica too much with
// the groups that are present.
func (t *tables) CheckTopology(wanted *slimcppb.Topology) error {
	if err := topology.CheckCost(wanted.GetSegments(), len(t.presentGroups())); err != nil {
		return fmt.Errorf("the topology has %w", err)
	}
	return nil
}

// templateHash tells templates apart.
func templateHash(source string) []byte {
	sum := sha256.Sum256([]byte(source))
	return sum[:]
}

// groupsHash tells sets of groups, which must be in order, apart.
func groupsHash(groups []string) []byte {
	hash := sha256.New()
	for _, group := range groups {
		_, _ = hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(group)))) // never fails
		_, _ = hash.Write([]byte(group))
	}
	return hash.Sum(nil)
}

// UsesTemplate reports whether the topology of a document is made from a template.
func UsesTemplate(config *slimcppb.FleetConfig) bool {
	return config.GetTopology().GetSegmentsTemplate() != ""
}

// TemplateGroups returns the groups that a template of the topology is rendered for,
// in order: those with a node that has not departed. Nodes without a group count as
// one with an empty name.
func (t *tables) TemplateGroups() []string {
	return t.groupsWhere(func(group *Group) bool { return group.Present > 0 })
}

// Rendered returns what the topology's template was rendered to last, nil if it never
// was or there is none. It belongs to the state.
func (t *tables) Rendered() *slimcppb.RenderedSegments { return t.rendered }

// TemplateOutdated reports whether the topology's template is to be rendered, since
// the groups are others than it was rendered for. Without groups there is nothing to
// link, and what was rendered last stays.
func (t *tables) TemplateOutdated() bool {
	source := t.fleet.GetTopology().GetSegmentsTemplate()
	if source == "" {
		return false
	}
	groups := t.TemplateGroups()
	return len(groups) > 0 && (!bytes.Equal(t.rendered.GetGroups(), groupsHash(groups)) ||
		!bytes.Equal(t.rendered.GetTemplate(), templateHash(source)))
}

// acceptRendered judges what comes with a document that has a template: without it
// the new topology would be empty until the leader has rendered it.
func (a *applier) acceptRendered(config *slimcppb.FleetConfig, rendered *slimcppb.RenderedSegments) error {
	source := config.GetTopology().GetSegmentsTemplate()
	groups := a.TemplateGroups()
	switch {
	case source == "" && rendered == nil:
		return nil
	case a.command.GetSchema() < HistorySchema:
		return fmt.Errorf("%w: a segments-template needs schema %d", ErrInvalid, HistorySchema)
	case source == "" || len(config.GetTopology().GetSegments()) > 0:
		return fmt.Errorf("%w: segments and a segments-template exclude each other", ErrInvalid)
	case len(groups) == 0 && rendered == nil:
		return nil
	case !bytes.Equal(rendered.GetTemplate(), templateHash(source)) || rendered.GetError() != "":
		return fmt.Errorf("%w: the template was not rendered", ErrInvalid)
	case !bytes.Equal(rendered.GetGroups(), groupsHash(groups)):
		return ErrGroupsChanged
	}
	return nil
}

// setRenderedSegments takes over what the leader rendered, unless the template or the
// groups have changed meanwhile. A failure keeps the segments of before.
func (a *applier) setRenderedSegments(command *slimcppb.RenderedSegments) Result {
	source := a.fleet.GetTopology().GetSegmentsTemplate()
	switch {
	case a.command.GetSchema() < HistorySchema:
		return Result{Err: fmt.Errorf("%w: rendered segments need schema %d", ErrInvalid, HistorySchema)}
	case source == "" || !bytes.Equal(command.GetTemplate(), templateHash(source)):
		return Result{Err: ErrStale}
	case !bytes.Equal(command.GetGroups(), groupsHash(a.TemplateGroups())):
		return Result{Err: ErrGroupsChanged}
	}
	before := a.rendered
	a.rendered = command
	if command.GetError() != "" {
		a.rendered = proto.CloneOf(command)
		a.rendered.Segments = before.GetSegments()
	}
	a.changes.Fleet = true
	if !sameSegments(before, a.rendered) {
		a.topologyChanged()
	}
	return Result{}
}

func sameSegments(a, b *slimcppb.RenderedSegments) bool {
	return proto.Equal(&slimcppb.RenderedSegments{Segments: a.GetSegments()}, &slimcppb.RenderedSegments{Segments: b.GetSegments()})
}
