// Package echoes recognizes a channel's message that is about to return to its sender (protocol H17).
//
// A message that is still on its way when the routes move follows the new routes, also backwards:
//
//	0 s  hub-a pauses. Message 70 of a member in Paris waits there.
//	3 s  The routes move. Paris repeats message 70 over hub-b, or sends 71.
//	4 s  hub-a delivers 70 to Rome. Rome's node passes it on to hub-b, which would send it to Paris.
//
// SLIM's receiver takes such an echo for the message of another member. At the second echo, even days
// later, it reports each message in between as lost. So hub-b's sidecar drops 70 on its way to Paris:
// that link has brought 70 or 71 straight from the sender, so Paris has had the message.
//
// A Filter sees only the headers on one link. Where they leave a doubt, it lets the message pass.
//
//	header.go  says what a channel's message shows
//	filter.go  remembers on which side of the link each member is, and decides
//
// The filter goes by the TTL, since neither the link that has brought a message nor the route to its
// sender shows where the sender lives. A standby hub gets late messages from every site, and the tree of
// a ring can turn.
package echoes
