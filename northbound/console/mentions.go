package console

import (
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/fsm"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// pagesByWord maps each word of a text that names a group, node, replica, link or service to the
// console page of that object, given as the page's view name and arguments.
type pagesByWord map[string]row

// mentionsIn returns the console page for each word in texts that names an object with such a page. It
// splits words as the JavaScript function "linked" in web/parts.js does.
func mentionsIn(view *fsm.View, texts []string) pagesByWord {
	found := pagesByWord{}
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune(" ,:;()=\"", r) }) {
			if page := consolePageFor(view, word); page != nil {
				found[word] = page
			}
		}
	}
	return found
}

func consolePageFor(view *fsm.View, word string) row {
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

// withMentions returns a response that has the message as JSON, and the console page of each object
// that texts mention.
func withMentions(view *fsm.View, message proto.Message, texts []string) (row, error) {
	encoded, err := encodeResult(message, nil)
	return row{"answer": json.RawMessage(encoded), "mentions": mentionsIn(view, texts)}, err
}

func causesAndRemedies(findings []*slimcppb.Finding) (texts []string) {
	for _, finding := range findings {
		texts = append(texts, finding.GetCause(), finding.GetRemedy())
	}
	return texts
}
