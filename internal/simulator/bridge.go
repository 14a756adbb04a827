package simulator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/google/uuid"
)

const (
	// handshakeTimeout and maxHandshakeBytes bound the handshake of a link between two processes.
	handshakeTimeout  = 10 * time.Second
	maxHandshakeBytes = 16 << 10
)

// bridge lets nodes of several processes link with each other. Each process has a Unix socket in a
// shared folder. A link is a connection to such a socket, open for as long as the link lives. It
// carries no messages.
type bridge struct {
	network    *Network
	socketPath string
}

// bridgeHandshake is the message that opens a link between processes. The reply sets only Node.
type bridgeHandshake struct {
	Node, Address, LinkID string
	TLS                   bool
}

// Bridge connects the network with the networks of other processes that use the same folder. All nodes
// of a group must be in one process, and a Matrix does not follow a link to another process. Call
// Bridge before any node starts, and close the result at the end.
func (w *Network) Bridge(folder string) (io.Closer, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, fmt.Errorf("bridge: %w", err)
	}
	b := &bridge{network: w, socketPath: filepath.Join(folder, uuid.NewString()[:8]+".bridge")}
	listener, err := net.Listen("unix", b.socketPath)
	if err != nil {
		return nil, fmt.Errorf("bridge: %w", err)
	}
	w.bridge = b
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				if !b.accept(conn) {
					_ = conn.Close()
				}
			}()
		}
	}()
	return listener, nil
}

// dial offers a link to each other process, and reports whether one of them has the endpoint and accepted it.
func (b *bridge) dial(ctx context.Context, source *memoryDatapath, config ClientConfig) bool {
	entries, _ := os.ReadDir(filepath.Dir(b.socketPath)) // without the folder no process is reached
	for _, entry := range entries {
		socket := filepath.Join(filepath.Dir(b.socketPath), entry.Name())
		if socket == b.socketPath || filepath.Ext(socket) != filepath.Ext(b.socketPath) {
			continue
		}
		conn, err := (&net.Dialer{Timeout: handshakeTimeout}).DialContext(ctx, "unix", socket)
		if err != nil {
			continue
		}
		_ = json.NewEncoder(conn).Encode(bridgeHandshake{source.id, config.address(), config.LinkID, config.usesTLS()}) // if this fails, the read below fails too
		answer, err := readHandshake(conn)
		if err == nil && b.addBridgedConn(source, conn, Connection{Type: remote, Direction: outgoing, LinkID: config.LinkID, Peer: answer.Node, Config: source.network.listedConfigData(config)}) {
			return true
		}
		_ = conn.Close()
	}
	return false
}

// accept handles a link request from another process, and reports whether a node of this process accepted it.
func (b *bridge) accept(conn net.Conn) bool {
	asked, err := readHandshake(conn)
	if err != nil {
		return false
	}
	b.network.mu.RLock()
	target := b.network.listenerByAddr[asked.Address]
	listens := target != nil && !target.refusesConnections && target.externalAddr == asked.Address && target.tls == asked.TLS
	b.network.mu.RUnlock()
	return listens &&
		b.addBridgedConn(target, conn, Connection{Type: remote, Direction: incoming, LinkID: asked.LinkID, Peer: asked.Node, Config: "{}"}) &&
		json.NewEncoder(conn).Encode(bridgeHandshake{Node: target.id}) == nil
}

func readHandshake(conn net.Conn) (read bridgeHandshake, err error) {
	defer time.AfterFunc(handshakeTimeout, func() { _ = conn.Close() }).Stop()
	err = json.NewDecoder(io.LimitReader(conn, maxHandshakeBytes)).Decode(&read)
	return read, err
}

// addBridgedConn adds to a running node its end of a link to another process, and removes that end when
// conn closes. It returns false if the node is stopped.
func (b *bridge) addBridgedConn(d *memoryDatapath, conn net.Conn, view Connection) bool {
	w := b.network
	w.mu.Lock()
	defer w.mu.Unlock()
	if !d.running {
		return false
	}
	p := d.addConn(view)
	p.bridgeConn = conn
	d.observer.LinkNegotiated(view.LinkID)
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.closeConn(p)
	}()
	return true
}
