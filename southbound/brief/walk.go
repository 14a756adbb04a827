package brief

import controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"

const (
	local = uint64(controllerpb.ConnectionType_CONNECTION_TYPE_LOCAL)
	edge  = uint64(controllerpb.ConnectionType_CONNECTION_TYPE_EDGE)
)

// WalkRoutes calls overLink for each route over a link in a chunk of a route list, and served for each
// route to an application of the node. They get encoded names, and must not keep their arguments. It
// returns false if part of the chunk could not be parsed.
func (c Chunk) WalkRoutes(overLink func(name, linkID []byte, connection uint64), served func(name []byte)) bool {
	var connections Reader
	list := fieldIter{message: c.body}
	for list.next() {
		if list.tag != entryTag {
			continue
		}
		entry := fieldIter{message: list.value()}
		if !entry.nextHasTag(nameTag) {
			return false
		}
		name := entry.value()
		for entry.next() {
			switch over := connections.parseConnection(entry.value()); {
			case entry.tag != connectionTag || over.hasUnknownField:
				return false
			case over.kind == remote && len(over.linkID) > 0:
				overLink(name, over.linkID, over.id)
			case over.kind == local || over.kind == edge:
				served(name)
			}
		}
		if !entry.done() {
			return false
		}
	}
	return c.tag == routeListTag && list.done()
}
