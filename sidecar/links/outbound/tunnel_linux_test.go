package outbound

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

// The far end is a hub or a proxy. Either may leave Nagle's algorithm on, as a node does.
func TestTunnelAcknowledgesAtOnce(t *testing.T) {
	for _, behindProxy := range []bool{false, true} {
		t.Run(fmt.Sprint("behind a proxy: ", behindProxy), func(t *testing.T) {
			farEnds := make(chan net.Conn, 1)
			address, proxy := serve(t, func(conn net.Conn) {
				if behindProxy {
					_, _ = http.ReadRequest(bufio.NewReader(conn))
					_ = writeStatus(conn, http.StatusOK)
				}
				farEnds <- conn
			}), ""
			if behindProxy {
				address, proxy = hub, address
			}
			d := newDials(t, true, proxy, "")
			d.ObserveCommand(dialOf("https://"+address, true))
			node, status := askForTunnel(t, d, address)
			if status != http.StatusOK {
				t.Fatalf("the answer to CONNECT is %d", status)
			}
			select {
			case far := <-farEnds:
				defer far.Close()
				process.ExpectPromptAcks(t, node, far, []byte("x"))
			case <-time.After(patience):
				t.Fatal("the tunnel leads nowhere")
			}
		})
	}
}
