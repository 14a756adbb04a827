package messages

import "time"

// Publication is the beginning of a published message. It aliases the bytes from which it was read.
//
// Its session's header is parsed at once, and the rest on demand: most messages pass on that header alone.
type Publication struct {
	Type                 Type
	SessionID, MessageID uint32
	// InChannel is false for a session of two applications.
	InChannel bool

	// header is the encoded SLIMHeader, and rest is what follows the session's header.
	header, rest []byte
}

// ReadPublication parses a message, given with its gRPC prefix, without allocating. The message may be
// cut off behind its session's header. ok is true only for a publication whose two headers are complete,
// and in the order in which nodes write them.
func ReadPublication(start []byte) (p Publication, ok bool) {
	body := fieldsOf(enter(start[PrefixBytes:], Publish))
	if !body.next() || body.number != fieldHeader {
		return p, false
	}
	p.header = body.bytes()
	if !body.next() || body.number != fieldSession {
		return p, false
	}
	session := fieldsOf(body.bytes())
	for session.next() {
		switch session.number {
		case fieldSessionType:
			p.InChannel = session.varint() == multicast
		case fieldMessageType:
			p.Type = Type(session.varint())
		case fieldSessionID:
			p.SessionID = uint32(session.varint())
		case fieldMessageID:
			p.MessageID = uint32(session.varint())
		}
	}
	p.rest = body.rest
	return p, !body.failed && !session.failed
}

// Routing parses the publication's SLIMHeader, as ReadRouting does.
func (p *Publication) Routing() (_ Routing, ok bool) { return ReadRouting(p.header) }

// Join is the content of a JoinRequest.
type Join struct {
	// Control is the name for the channel's control messages. It is empty in a session of two applications.
	Control EncodedName
	// RetryInterval is the time between the moderator's retries, or 0 if its session has no timer settings.
	RetryInterval time.Duration
}

// Join parses the content of a whole JoinRequest. It returns the zero value for any other content.
func (p *Publication) Join() Join {
	request := bytesAt(p.rest, fieldContent, fieldCommand, fieldJoin)
	join := Join{Control: bytesAt(request, fieldControl)}
	for timers := fieldsOf(bytesAt(request, fieldTimers)); timers.next(); {
		if timers.number == fieldIntervalMs {
			join.RetryInterval = time.Duration(uint32(timers.lastVarint())) * time.Millisecond
		}
	}
	return join
}
