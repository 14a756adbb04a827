package ping

import (
	"context"

	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// Message is a question or an answer of a ping.
type Message struct {
	From, To *dataplanepb.Name
	Kind     string
	Number   uint32
}

// Port is an application's connection to its node.
type Port interface {
	// Serve announces a name, and hands over its messages until the port ends. The node then withdraws the name.
	Serve(name *dataplanepb.Name, take func(Message))
	// Send reports no loss, since only a missing answer shows one.
	Send(Message)
}

// Opener connects to a node in the same process. The port ends with the context.
type Opener func(context.Context) Port

// Dial connects to a node's listener that has neither TLS nor a login. The port ends with the context.
func Dial(ctx context.Context, address string) (Port, error) {
	c, err := connect(ctx, address, false)
	if err != nil {
		return nil, err
	}
	return c, nil
}
