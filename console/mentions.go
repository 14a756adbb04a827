package console

import (
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// mentions has, for each word of some texts that names something with a page, the view of that
// page and its arguments.
type mentions map[string]row

// mentionsIn splits texts into words as prose in web/parts.js does.
func mentionsIn(view *fsm.View, texts []string) mentions {
	found := mentions{}
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(" ,:;()=\"", r) }) {
			if page := pageOf(view, word); page != nil {
				found[word] = page
			}
		}
	}
	return found
}

func pageOf(view *fsm.View, word string) row {
	if _, ok := view.Group(word); ok {
		return row{"view": "group", "group": word}
	}
	if node, ok := view.Node(word); ok && node.Group != "" {
		return row{"view": "node", "node": word}
	}
	if _, ok := view.Replica(word); ok {
		return row{"view": "cluster"}
	}
	if link, ok := view.Link(word); ok {
		return row{"view": "link", "a": link.SourceGroup, "b": link.DestGroup}
	}
	if parts := strings.Split(word, "/"); len(parts) == 3 || len(parts) == 4 {
		for record := range view.Instances(fsm.Name{C0: parts[0], C1: parts[1], C2: parts[2]}) {
			return row{"view": "name", "name": fsm.ServiceOf(record.Name)}
		}
	}
	return nil
}

// withMentions returns a message beside what its texts mention.
func withMentions(view *fsm.View, message proto.Message, texts []string) (row, error) {
	encoded, err := encode(message, nil)
	return row{"answer": json.RawMessage(encoded), "mentions": mentionsIn(view, texts)}, err
}

func textsOf(findings []*slimcppb.Finding) (texts []string) {
	for _, finding := range findings {
		texts = append(texts, finding.GetCause(), finding.GetRemedy())
	}
	return texts
}
