package systemd

import (
	"errors"
	"net"
	"os"
	"time"
)

// timeout bounds one message.
const timeout = time.Second

// Listens reports whether systemd waits for messages of this process.
func Listens() bool { return socket() != "" }

func socket() string { return os.Getenv("NOTIFY_SOCKET") }

// Notify sends one message, if systemd listens. It connects each time, since systemd may have restarted.
func Notify(message string) error {
	if !Listens() {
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
