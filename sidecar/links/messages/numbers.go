package messages

import "google.golang.org/protobuf/encoding/protowire"

// This file has the numbers of SLIM's data-plane messages. No other file has any, so a change of SLIM's
// schema is made here.

// Kind is the kind of a message: the number of its body's field in SLIM's Message.
type Kind = protowire.Number

// These are the field numbers of SLIM's Message. Each but Metadata is a kind of message; if several
// occur, the last one counts.
const (
	Subscribe Kind = 1 + iota
	Unsubscribe
	Publish
	Metadata
	Link
	Acknowledgement
)

// These are the field numbers of the messages inside a Message.
const (
	// fieldHeader is the first field in the body of every kind but an acknowledgement.
	fieldHeader = 1
	// fieldUnknown is a number that a Link does not define; Blank uses it to hide the header.
	fieldUnknown = 15

	fieldSession, fieldContent              = 2, 3    // Publish
	fieldSource, fieldDestination, fieldTTL = 1, 2, 6 // SLIMHeader
	fieldRecvFrom, fieldForwardTo           = 7, 8    // SLIMHeader
	fieldHashes, fieldTexts                 = 1, 2    // Name
	fieldSessionType, fieldMessageType      = 1, 2    // SessionHeader
	fieldSessionID, fieldMessageID          = 3, 4    // SessionHeader
	fieldCommand                            = 2       // Content
	fieldJoin                               = 3       // CommandPayload
	fieldTimers, fieldControl               = 1, 3    // JoinRequestPayload
	fieldIntervalMs                         = 1       // TimerSettings
	fieldLinkID, fieldConnectionType        = 1, 5    // LinkNegotiationPayload
)

// multicast is SLIM's SessionType of a channel.
const multicast = 2

// Type is SLIM's SessionMessageType: what a publication means to its session.
type Type uint32

// These are the types that a sidecar tells apart.
const (
	Data             Type = 1
	DataAck          Type = 2
	ResendRequest    Type = 3
	DiscoveryRequest Type = 5
	DiscoveryReply   Type = 6
	JoinRequest      Type = 7
	JoinReply        Type = 8
	LeaveRequest     Type = 9
	GroupUpdate      Type = 11
	GroupWelcome     Type = 12
	GroupClose       Type = 13
	GroupAck         Type = 15
	Heartbeat        Type = 17
	MemberState      Type = 18
	RejoinRequest    Type = 19
)

// NeedsReplyInSession reports whether the type is sent in a session that is already open, and makes its
// receiver reply or acknowledge. Data counts, since the receiving application may answer it.
func (t Type) NeedsReplyInSession() bool {
	switch t {
	case Data, ResendRequest, LeaveRequest, GroupUpdate, GroupClose, RejoinRequest:
		return true
	}
	return false
}

// IsCommand reports whether the type manages a session. The others are application data, its
// acknowledgement or retransmission, or belong to no session.
func (t Type) IsCommand() bool { return t >= DiscoveryRequest }
