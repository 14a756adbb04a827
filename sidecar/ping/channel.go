package ping

import (
	"context"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/slim-cp/slim-cp/internal/network/dial"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
	"github.com/slim-cp/slim-cp/sidecar/ping/wire"
	"github.com/slim-cp/slim-cp/southbound/redact"
)

const (
	method = "/dataplane.proto.v1.DataPlaneService/OpenChannel"
	// version is the SLIM release whose messages this package speaks.
	version = "3.3.0"
	// edgeConnectionType is the connection type of an application.
	edgeConnectionType = 2
	// ttl is the hop limit that real applications use, so that a path which is too long for them fails
	// for a ping too.
	ttl = 8
	// maxMessage bounds a message from the node, in bytes. Anybody may send a message to the ping's name.
	maxMessage = 4 << 20
)

var errLogin = errors.New("it asks for authentication, and a ping has no credentials")

// nodeStream is an application's stream to its node.
type nodeStream struct {
	stream grpc.ClientStream
	linkID string
	macKey []byte     // signs the header of each message
	mu     sync.Mutex // serializes sends on the stream
}

// openNodeStream connects to a listener of the node, and negotiates the key for MACs. The stream ends
// with the context.
func openNodeStream(ctx context.Context, listener *controllerpb.ConnectionDetails) (*nodeStream, error) {
	if listener.GetAuthMethod() != controllerpb.AuthMethod_AUTH_METHOD_NONE {
		return nil, errLogin
	}
	address, err := localAddress(redact.URL(listener.GetEndpoint())) // Redact the endpoint first, since errors quote the address.
	if err != nil {
		return nil, err
	}
	c, err := connect(ctx, address, listener.GetTlsRequired())
	if status.Code(err) == codes.Unavailable {
		// Retry with the opposite TLS setting. The node's setting describes how other sites dial it,
		// which may be through a proxy that terminates TLS.
		if other, failure := connect(ctx, address, !listener.GetTlsRequired()); status.Code(failure) != codes.Unavailable {
			return other, failure
		}
	}
	return c, err
}

func connect(ctx context.Context, address string, secure bool) (*nodeStream, error) {
	node := dial.Endpoint{Address: address}
	if secure {
		// The node's certificate is meant for other sites, so it is not verified. That is safe: the
		// address comes from the node itself, and a ping carries no secret.
		node.TLS = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // See above.
	}
	connection, err := node.Dial()
	if err != nil {
		return nil, err
	}
	c := &nodeStream{linkID: uuid.NewString()}
	c.stream, err = connection.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.MaxCallRecvMsgSize(maxMessage))
	if err == nil {
		err = c.negotiateMACKey()
	}
	if err == nil {
		context.AfterFunc(ctx, func() { _ = connection.Close() })
		return c, nil
	}
	_ = connection.Close()
	if status.Code(err) == codes.Unauthenticated || dial.ReadCallFailure(err).WantsCertificate {
		return nil, errLogin
	}
	return nil, err
}

// localAddress returns the address at which a listener is reached from its own machine. Go dials
// 0.0.0.0 and :: as the local host.
func localAddress(endpoint string) (string, error) {
	switch scheme, rest, found := strings.Cut(endpoint, "://"); {
	case scheme == "ws", scheme == "wss":
		return "", errors.New("a ping cannot speak WebSocket: add a gRPC listener on loopback")
	case scheme == "unix":
		return "", errors.New("a ping cannot use a Unix socket: add a TCP listener on loopback")
	case found:
		return strings.TrimSuffix(rest, "/"), nil
	}
	return endpoint, nil
}

func (c *nodeStream) negotiateMACKey() error {
	private, err := ecdh.X25519().GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	offer := &wire.Negotiation{LinkId: c.linkID, Version: version, PublicKey: private.PublicKey().Bytes(), ConnectionType: edgeConnectionType}
	c.write(&wire.Message{Link: &wire.Link{Negotiation: offer}})
	reply := &wire.Message{}
	if err := c.stream.RecvMsg(reply); errors.Is(err, io.EOF) {
		return errors.New("it has refused the key exchange, as a node with enforce_pqc does: a ping has no post-quantum keys")
	} else if err != nil {
		return err
	}
	answer := reply.GetLink().GetNegotiation()
	public, err := ecdh.X25519().NewPublicKey(answer.GetPublicKey())
	if err != nil {
		return fmt.Errorf("a node of the version %.32q is too old for a ping: it agrees on no key", answer.GetVersion())
	}
	shared, err := private.ECDH(public)
	if err == nil {
		c.macKey, err = hkdf.Key(sha256.New, shared, []byte(c.linkID), "SLIM-DP-inter-node-hmac-v1", sha256.Size)
	}
	return err
}

// Serve implements Port.
func (c *nodeStream) Serve(name *dataplanepb.Name, handle func(Message)) {
	// The subscription id must be unique, since a node drops a subscription whose id it has passed to a
	// peer before. So use the random half of the instance id.
	c.write(&wire.Message{Subscribe: &wire.Subscribe{Header: c.signedHeader(name, name), Id: name.GetName().GetNameId().GetId_1() | 1}})
	for m := new(wire.Message); c.stream.RecvMsg(m) == nil; {
		if p := m.GetPublish(); !p.GetHeader().GetError() {
			handle(Message{From: p.GetHeader().GetSource(), To: name, Kind: p.GetContent().GetPayload().GetType(), Number: p.GetSession().GetMessageId()})
		}
	}
}

// Send implements Port.
func (c *nodeStream) Send(m Message) {
	const pointToPoint, plainMessage = 1, 1
	c.write(&wire.Message{Publish: &wire.Publish{
		Header: c.signedHeader(m.From, m.To), Session: &wire.Session{Type: pointToPoint, MessageType: plainMessage, MessageId: m.Number},
		Content: &wire.Content{Payload: &wire.Payload{Type: m.Kind}},
	}})
}

func (c *nodeStream) write(m *wire.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.stream.SendMsg(m) // If SendMsg fails, RecvMsg reports why the stream has ended.
}

// signedHeader returns a message header with its MAC, which covers the fields in the byte layout that nodes use.
func (c *nodeStream) signedHeader(from, to *dataplanepb.Name) *wire.Header {
	const present, fanout = 1, 1
	order := binary.LittleEndian
	text := func(b []byte, s string) []byte { return append(order.AppendUint32(b, uint32(len(s))), s...) } //nolint:gosec // A message is shorter.
	covered := text([]byte("SLIM-DP-HDR-v1\x00"), c.linkID)
	for _, name := range []*dataplanepb.Name{from, to} {
		hashes, id, parts := name.GetName(), name.GetName().GetNameId(), name.GetStrName()
		covered = append(covered, present, present)
		for _, hash := range []uint64{hashes.GetComponent_0(), hashes.GetComponent_1(), hashes.GetComponent_2()} {
			covered = order.AppendUint64(covered, hash)
		}
		covered = append(order.AppendUint64(order.AppendUint64(append(covered, present), id.GetId_0()), id.GetId_1()), present)
		covered = text(text(text(covered, parts.GetStrComponent_0()), parts.GetStrComponent_1()), parts.GetStrComponent_2())
	}
	// The MAC also covers the sender's identity, which is empty, and a zero byte for each of three
	// absent optional fields.
	covered = order.AppendUint32(append(order.AppendUint32(text(covered, ""), fanout), 0, 0, 0), ttl)
	mac := hmac.New(sha256.New, c.macKey)
	mac.Write(covered)
	return &wire.Header{Source: from, Destination: to, Fanout: fanout, Ttl: ttl, Mac: mac.Sum(nil)}
}
