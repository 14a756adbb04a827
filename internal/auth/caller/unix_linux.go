package caller

import (
	"fmt"
	"math"
	"net"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// noLogin is the login uid of a process that descends from no login.
const noLogin = math.MaxUint32

func accountOf(conn *net.UnixConn) (_ account, ok bool) {
	var peer *unix.Ucred
	if raw, err := conn.SyscallConn(); err == nil {
		// After an error of either call, peer is nil.
		_ = raw.Control(func(fd uintptr) {
			if found, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
				peer = found
			}
		})
	}
	if peer == nil {
		return account{}, false
	}
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/loginuid", peer.Pid)) // Without the file, the login is not known.
	login, err := strconv.ParseUint(string(text), 10, 32)
	if err != nil || login == noLogin {
		return account{peer.Uid, peer.Uid}, true
	}
	return account{peer.Uid, uint32(login)}, true
}
