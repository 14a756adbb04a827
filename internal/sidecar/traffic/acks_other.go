//go:build !linux

package traffic

import (
	"net"
	"time"
)

// sinceLastAck knows nothing here, so a neighbour that only listens counts as silent.
func sinceLastAck(net.Conn) (age time.Duration, known bool) { return 0, false }
