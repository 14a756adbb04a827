package dataplane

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
	// greetingTime and greetingBytes bound the opening of a link between two processes.
	greetingTime  = 10 * time.Second
	greetingBytes = 16 << 10
)

// bridge lets nodes of several processes link with each other. Each process has a Unix socket
// in one folder, and each link is a connection that lasts as long. It carries no messages.
type bridge struct {
	network *Network
	socket  string
}

// greeting opens a link. The answer has Node only.
type greeting struct {
	Node, Address, LinkID string
	TLS                   bool
}

// Bridge joins the network with those of other processes that name the same folder. A group
// must be in one process, and a Matrix does not follow a link to another one. Call it before any
// node starts, and close the result at the end.
func (w *Network) Bridge(folder string) (io.Closer, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, fmt.Errorf("bridge: %w", err)
	}
	b := &bridge{network: w, socket: filepath.Join(folder, uuid.NewString()[:8]+".bridge")}
	listener, err := net.Listen("unix", b.socket)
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

// dial asks each other process for the endpoint, and reports whether one has it.
func (b *bridge) dial(ctx context.Context, source *memoryDatapath, config ClientConfig) bool {
	entries, _ := os.ReadDir(filepath.Dir(b.socket)) // without the folder nobody is reached
	for _, entry := range entries {
		socket := filepath.Join(filepath.Dir(b.socket), entry.Name())
		if socket == b.socket || filepath.Ext(socket) != filepath.Ext(b.socket) {
			continue
		}
		conn, err := (&net.Dialer{Timeout: greetingTime}).DialContext(ctx, "unix", socket)
		if err != nil {
			continue
		}
		_ = json.NewEncoder(conn).Encode(greeting{source.id, config.address(), config.LinkID, config.tls()}) // the read fails too
		answer, err := readGreeting(conn)
		if err == nil && b.attach(source, conn, Connection{Type: remote, Direction: outgoing, LinkID: config.LinkID, Peer: answer.Node, Config: source.network.describe(config)}) {
			return true
		}
		_ = conn.Close()
	}
	return false
}

// accept reports whether a node of this process takes a link.
func (b *bridge) accept(conn net.Conn) bool {
	asked, err := readGreeting(conn)
	if err != nil {
		return false
	}
	b.network.mu.RLock()
	target := b.network.listeners[asked.Address]
	listens := target != nil && !target.refusing && target.external == asked.Address && target.tls == asked.TLS
	b.network.mu.RUnlock()
	return listens &&
		b.attach(target, conn, Connection{Type: remote, Direction: incoming, LinkID: asked.LinkID, Peer: asked.Node, Config: "{}"}) &&
		json.NewEncoder(conn).Encode(greeting{Node: target.id}) == nil
}

func readGreeting(conn net.Conn) (read greeting, err error) {
	defer time.AfterFunc(greetingTime, func() { _ = conn.Close() }).Stop()
	err = json.NewDecoder(io.LimitReader(conn, greetingBytes)).Decode(&read)
	return read, err
}

// attach gives a running node its end of a link, until the connection ends.
func (b *bridge) attach(d *memoryDatapath, conn net.Conn, view Connection) bool {
	w := b.network
	w.mu.Lock()
	defer w.mu.Unlock()
	if !d.running {
		return false
	}
	p := d.addPort(view)
	p.wire = conn
	d.observer.LinkNegotiated(view.LinkID)
	go func() {
		_, _ = io.Copy(io.Discard, conn)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.close(p)
	}()
	return true
}
