package ping

import (
	"context"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Message is a ping or its reply.
type Message struct {
	From, To *dataplanepb.Name
	Kind     string
	Number   uint32
}

// Port is an application's connection to its node.
type Port interface {
	// Serve announces a name, and calls handle for each message to it until the connection ends. The
	// node then withdraws the name.
	Serve(name *dataplanepb.Name, handle func(Message))
	// Send sends a message. It returns no error, since only a missing reply shows a loss.
	Send(Message)
}

// Opener connects to a node in the same process. The connection ends with the context.
type Opener func(context.Context) Port

// Dial connects to a node's listener that has neither TLS nor a login. The connection ends with the context.
func Dial(ctx context.Context, address string) (Port, error) {
	c, err := connect(ctx, address, false)
	if err != nil {
		return nil, err
	}
	return c, nil
}
