//go:build !linux

package traffic

import (
	"net"
	"time"
)

// sinceLastAck is not supported on this platform, so a neighbour that only receives counts as silent.
func sinceLastAck(net.Conn) (age time.Duration, known bool) { return 0, false }
