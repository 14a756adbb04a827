package systemd

import (
	"errors"
	"net"
	"os"
	"time"
)

// timeout limits connecting to systemd's socket, and writing one message.
const timeout = time.Second

// NotifyEnabled reports whether systemd expects notifications from this process.
func NotifyEnabled() bool { return socket() != "" }

func socket() string { return os.Getenv("NOTIFY_SOCKET") }

// Notify sends one message, if systemd listens. It connects each time, since systemd may have restarted.
func Notify(message string) error {
	if !NotifyEnabled() {
		return nil
	}
	conn, err := net.DialTimeout("unixgram", socket(), timeout)
	if err != nil {
		return err
	}
	if err = conn.SetWriteDeadline(time.Now().Add(timeout)); err == nil {
		_, err = conn.Write([]byte(message))
	}
	return errors.Join(err, conn.Close())
}
