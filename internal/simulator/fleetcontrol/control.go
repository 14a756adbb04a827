package fleetcontrol

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/internal/simulator"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	dataplanepb "github.com/slim-cp/slim-cp/proto/dataplane/v1"
)

// ShownDefects is the maximum number of a delivery matrix's defects that a report describes.
const ShownDefects = 20

// controlServer lets slim-node ctl drive a fleet: HTTP and JSON over a unix
// socket.
type controlServer struct {
	fleet               *simulator.Fleet
	mustReach           func(from, to string) bool
	linksOtherProcesses bool
}

// NodeReport is one node as "ctl nodes" shows it.
type NodeReport struct {
	Node   string `json:"node"`
	Phase  string `json:"phase"`
	Names  int    `json:"names"`
	Links  int    `json:"links"`
	Routes int    `json:"routes"` // names reached over links
	GaveUp string `json:"gave_up,omitempty"`
}

// PairReport counts the deliveries from one group to the names of another.
type PairReport struct {
	From      string `json:"from"`
	To        string `json:"to"`
	Delivered int    `json:"delivered"`
	Expected  int    `json:"expected"`
}

// MatrixReport is the delivery matrix as "ctl matrix" shows it: whether the messages of each group
// reach the names that they should.
type MatrixReport struct {
	Complete  bool         `json:"complete"`
	Groups    []string     `json:"groups"`
	Pairs     []PairReport `json:"pairs"`
	Defects   int          `json:"defects"`
	Examples  []string     `json:"examples"` // the first defects, in words
	GaveUp    []string     `json:"gave_up"`
	Failing   []string     `json:"failing,omitempty"` // the SLIM names that the Examples are about
	Announced int          `json:"announced_names"`
	Checked   int          `json:"checked_names"`
}

// Serve serves the control socket of a fleet until stop is called. allowed reports whether one group
// must reach another. bridged is true if the fleet has links to other processes.
func Serve(path string, fleet *simulator.Fleet, allowed func(from, to string) bool, bridged bool) (stop func(), err error) {
	control := &controlServer{fleet: fleet, mustReach: allowed, linksOtherProcesses: bridged}
	listener, err := Listen(path)
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: control.handler(), ReadHeaderTimeout: 10 * time.Second}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // ends with ErrServerClosed
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		if server.Shutdown(ctx) != nil {
			server.Close() //nolint:errcheck // the process ends
		}
		serving.Wait()
	}, nil
}

func (s *controlServer) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /nodes", func(w http.ResponseWriter, _ *http.Request) { reply(w, s.nodes()) })
	mux.HandleFunc("GET /matrix", s.serveMatrix)
	mux.HandleFunc("POST /kill", s.nodeHandler(func(node *simulator.Node, _ *dataplanepb.Name) error { node.Kill(); return nil }, false))
	mux.HandleFunc("POST /start", s.nodeHandler(func(node *simulator.Node, _ *dataplanepb.Name) error { return node.Start() }, false))
	mux.HandleFunc("POST /announce", s.nodeHandler(func(node *simulator.Node, name *dataplanepb.Name) error { node.Announce(name); return nil }, true))
	mux.HandleFunc("POST /withdraw", s.nodeHandler(withdraw, true))
	return mux
}

func withdraw(node *simulator.Node, name *dataplanepb.Name) error {
	if !node.Withdraw(name) {
		return fmt.Errorf("node %s has no application %s", node.ID(), simulator.FormatName(name))
	}
	return nil
}

// nodeHandler returns an HTTP handler that calls do for the request's node, and with the request's SLIM
// name if named is true.
func (s *controlServer) nodeHandler(do func(*simulator.Node, *dataplanepb.Name) error, named bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		id := r.FormValue("node")
		node := s.fleet.Node(id)
		if node == nil {
			http.Error(w, fmt.Sprintf("no node %q: want GROUP/NODE, such as %s", id, s.fleet.Nodes()[0].ID()), http.StatusNotFound)
			return
		}
		var name *dataplanepb.Name
		if named {
			var err error
			if name, err = parseName(r.FormValue("name")); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
		}
		if err := do(node, name); err != nil {
			http.Error(w, err.Error(), http.StatusConflict)
			return
		}
		reply(w, struct{}{})
	}
}

// parseName parses a SLIM name. A name without an instance id gets an id that is derived from the name
// alone, as the fleet's own names do.
func parseName(text string) (*dataplanepb.Name, error) {
	name, err := simulator.ParseName(text)
	if err != nil {
		return nil, err
	}
	if strings.Count(text, "/") == 2 {
		s := name.GetStrName()
		name = simulator.InstanceName(s.GetStrComponent_0(), s.GetStrComponent_1(), s.GetStrComponent_2())
	}
	return name, nil
}

func reply(w http.ResponseWriter, body any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(body) // the client may be gone
}

func (s *controlServer) nodes() []NodeReport {
	isLink := func(c simulator.Connection) bool { return c.Type == controllerpb.ConnectionType_CONNECTION_TYPE_REMOTE }
	reports := []NodeReport{}
	for _, node := range s.fleet.Nodes() {
		report := NodeReport{Node: node.ID(), Phase: string(node.Phase()), Names: len(node.Names())}
		if err := node.GaveUp(); err != nil {
			report.GaveUp = err.Error()
		}
		for _, connection := range node.Connections() {
			if isLink(connection) {
				report.Links++
			}
		}
		for _, entry := range node.Table() {
			if slices.ContainsFunc(entry.Connections, isLink) {
				report.Routes++
			}
		}
		reports = append(reports, report)
	}
	return reports
}

// serveMatrix serves the delivery matrix. It covers the names that the request lists, or a sample of
// the requested size, or by default all names.
func (s *controlServer) serveMatrix(w http.ResponseWriter, r *http.Request) {
	senders, network := simulator.EveryNode, s.fleet.Network
	if r.FormValue("senders") == "one" {
		senders = simulator.OneNode
	}
	switch sample, _ := strconv.Atoi(r.FormValue("sample")); {
	case s.linksOtherProcesses:
		http.Error(w, `the matrix cannot follow links to other processes: use "slim-node ctl nodes" or "slim-cp status"`, http.StatusConflict)
	case r.Form.Has("name"):
		reply(w, s.report(network.MatrixTo(senders, func(name string) bool { return slices.Contains(r.Form["name"], name) })))
	case sample > 0:
		reply(w, s.report(network.Sample(senders, sample)))
	default:
		reply(w, s.report(network.MatrixFrom(senders)))
	}
}

func (s *controlServer) report(matrix simulator.Matrix) MatrixReport {
	defects := matrix.Complete(s.mustReach)
	report := MatrixReport{
		Groups:    matrix.Groups,
		Pairs:     countPairs(matrix, s.mustReach),
		Defects:   len(defects),
		Examples:  []string{},
		GaveUp:    []string{},
		Announced: matrix.Announced,
		Checked:   matrix.Checked,
	}
	for _, defect := range defects[:min(len(defects), ShownDefects)] {
		report.Examples = append(report.Examples, defect.String())
		report.Failing = append(report.Failing, defect.Name)
	}
	for _, node := range s.fleet.GaveUp() {
		report.GaveUp = append(report.GaveUp, fmt.Sprintf("%s: %v", node.ID(), node.GaveUp()))
	}
	report.Complete = report.Defects == 0 && len(report.GaveUp) == 0
	return report
}

// countPairs counts, for each pair of groups, the announced names that must be reached and the names
// that are reached exactly once.
func countPairs(matrix simulator.Matrix, allowed func(from, to string) bool) []PairReport {
	pairs, pairIndex := []PairReport{}, map[[2]string]int{}
	for _, from := range matrix.Groups {
		for _, to := range matrix.Groups {
			pairIndex[[2]string{from, to}] = len(pairs)
			pairs = append(pairs, PairReport{From: from, To: to})
		}
	}
	for _, cell := range matrix.Cells {
		for _, arrivals := range cell.Announcers {
			at, known := pairIndex[[2]string{cell.From, arrivals.Group}]
			if !known {
				continue // The pair includes a group that started after the groups were listed.
			}
			if cell.From == arrivals.Group || allowed(cell.From, arrivals.Group) {
				pairs[at].Expected++
			}
			if arrivals.Fewest == 1 && arrivals.Most == 1 && arrivals.LossyFrom == "" && arrivals.TooFarFrom == "" {
				pairs[at].Delivered++
			}
		}
	}
	return pairs
}

// Listen listens on a Unix socket. It replaces a socket file on which no process listens.
func Listen(path string) (net.Listener, error) {
	listener, err := net.Listen("unix", path)
	if err == nil {
		return listener, nil
	}
	if conn, dialErr := net.DialTimeout("unix", path, time.Second); dialErr == nil {
		conn.Close() //nolint:errcheck // it only proved that somebody listens
		return nil, fmt.Errorf("--control %s: another process listens there", path)
	}
	if info, statErr := os.Stat(path); statErr != nil || info.Mode()&os.ModeSocket == 0 {
		return nil, fmt.Errorf("--control %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil {
		return nil, fmt.Errorf("--control: %w", err)
	}
	return net.Listen("unix", path)
}
