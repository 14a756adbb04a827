// Package messages reads the messages of SLIM in one direction of a link, and lets its caller reorder
// them, or blank them so that the node discards them. It is the one parser of SLIM's headers: packages
// guard, routewait, echoes, outbox and traffic only decide what a header means.
//
//	reader.go       takes the messages out of the frames of HTTP/2, and calls the hooks for each
//	output.go       puts them back into frames
//	scanner.go      finds each message's header, and makes sure that no second one follows
//	boundaries.go   finds only where each message begins and ends
//	numbers.go      has SLIM's field numbers and types
//	header.go       reads the header by which a node routes, and that of a link's negotiation
//	publication.go  reads the header of a publication's session
//	name.go         reads the names in a header
//	fields.go       walks over the fields of an encoded message
//
// A Reader never removes or adds a message, since both nodes count its bytes for flow control. Two bytes of
// an unwanted message are changed instead, and the node discards what it then takes for an empty Link:
//
//	1a LENGTH 0a LENGTH HEADER …    Publish{header, …}
//	2a LENGTH 7a LENGTH HEADER …    Link{fields that the node does not know}
package messages
