//go:build !linux

package caller

import "net"

func accountOf(*net.UnixConn) (_ account, ok bool) { return account{}, false }
