package outbound

import (
	"context"
	"encoding/json"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
	"github.com/slim-cp/slim-cp/southbound/push"
)

const (
	// maxLinks bounds the tracked dials, and also the open tunnels. A test dial counts as a link.
	maxLinks = 4096
	// maxProbes bounds the concurrent probes of failing endpoints.
	maxProbes = 8
	// probeTimeout is the minimum timeout when the sidecar probes a failing endpoint. It equals the
	// timeout of a node's redial. A dial with a longer timeout gets a longer probe.
	probeTimeout = 8 * time.Second
)

// tunnelOff is the failure of a dial for which the sidecar has refused a tunnel.
var tunnelOff = &dialfailure.Failure{
	Kind:   dialfailure.TunnelOff,
	Detail: `the node has started with the sidecar as its proxy, and the sidecar without "tunnel: true"`,
}

// Options configures Dials.
type Options struct {
	// TunnelsDials is true if the node uses the sidecar as its proxy, at TunnelAddress.
	TunnelsDials  bool
	TunnelAddress string
	// Resolver looks up host names. Nil means the system's resolver.
	Resolver *net.Resolver
	Logger   hclog.Logger
}

// Dials tracks a node's dials, diagnoses those that fail, and optionally tunnels them. Create it with New.
type Dials struct {
	options Options
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	// probePermits and tunnelPermits are semaphores for the running probes and tunnels.
	probePermits, tunnelPermits chan struct{}
	running                     sync.WaitGroup
	// tunnelOffWarning is logged once, since the node redials every few seconds.
	tunnelOffWarning sync.Once

	mu               sync.Mutex
	dialByLink       map[string]*linkDial // by link id
	failureByAddress map[string]Failure
}

// linkDial is the latest dial that was commanded for a link id.
type linkDial struct {
	endpoint    *url.URL
	commandedAt time.Time
	// inDeltaCommand is true if the dial came in a command that is not a full state. The node then
	// ignores its own configuration file, so only for such a dial does the sidecar know which network
	// path it takes.
	inDeltaCommand bool
	timeout        time.Duration
	// tunnelRefused is true if the node has asked for a tunnel to the endpoint, although the tunnel is off.
	tunnelRefused bool
	// diagnosis is nil unless the node's last dial of this link has failed in TCP or TLS.
	diagnosis *diagnosis
}

// diagnosis is the state of probing a link's endpoint. It exists while the link's dials fail.
type diagnosis struct {
	probing bool
	// lastResult is nil until the first probe has ended.
	lastResult *probeResult
}

// New returns Dials that the caller must close.
func New(options Options) *Dials {
	d := &Dials{options: options, probePermits: make(chan struct{}, maxProbes), tunnelPermits: make(chan struct{}, maxLinks), dialByLink: map[string]*linkDial{}}
	d.failureByAddress = map[string]Failure{}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close ends all probes and tunnels. InterceptConnect must not be called during or after Close.
func (d *Dials) Close() {
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.running.Wait()
}

// ObserveCommand records the dials in a command for the node. With Options.TunnelsDials it also makes
// the sidecar their proxy, unless the command is a full state: only then does the node use the proxy
// from its own configuration file.
func (d *Dials) ObserveCommand(command *controllerpb.ConfigurationCommand) {
	for _, connection := range command.GetConnectionsToCreate() {
		var config struct {
			Endpoint       string `json:"endpoint"`
			ConnectTimeout string `json:"connect_timeout"`
		}
		_ = json.Unmarshal([]byte(connection.GetConfigData()), &config) // After an error the endpoint is empty, and the dial is skipped; the node refuses it too.
		endpoint, ok := parseEndpoint(config.Endpoint)
		if !ok {
			continue
		}
		timeout, _ := time.ParseDuration(config.ConnectTimeout) // A timeout in days or weeks fails to parse, and counts as none.
		d.recordDial(connection.GetLinkId(), &linkDial{endpoint: endpoint, commandedAt: time.Now(), inDeltaCommand: !command.GetReconcile(), timeout: timeout})
		if d.options.TunnelsDials && !command.GetReconcile() {
			connection.ConfigData = withProxy(connection.GetConfigData(), "http://"+d.options.TunnelAddress)
		}
	}
}

// withProxy returns a dial's JSON configuration with its proxy replaced.
func withProxy(config, proxy string) string {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(config), &fields) != nil {
		return config
	}
	fields["proxy"], _ = json.Marshal(map[string]string{"url": proxy}) // Neither Marshal can fail.
	changed, _ := json.Marshal(fields)
	return string(changed)
}

// recordDial stores a dial that the node is commanded to make. If the link's dials are failing, it also
// starts a probe, so that the diagnosis does not date from before the wait between two dials.
func (d *Dials) recordDial(id string, dialled *linkDial) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if before := d.dialByLink[id]; before != nil && *before.endpoint == *dialled.endpoint {
		dialled.diagnosis = before.diagnosis
	}
	d.dialByLink[id] = dialled
	if dialled.diagnosis != nil && dialled.inDeltaCommand {
		d.startProbe(dialled)
	}
	if len(d.dialByLink) > maxLinks {
		oldest := id
		for other, l := range d.dialByLink {
			if l.commandedAt.Before(d.dialByLink[oldest].commandedAt) {
				oldest = other
			}
		}
		delete(d.dialByLink, oldest)
	}
}

// AnnotateAck adds to each failed dial in the node's acknowledgement the result of the last probe of
// its endpoint, or that the sidecar has refused its tunnel. After a link's first failure it starts a probe.
func (d *Dials) AnnotateAck(ack *controllerpb.ConfigurationCommandAck) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, status := range ack.GetConnectionsStatus() {
		dialled := d.dialByLink[status.GetLinkId()]
		switch {
		case dialled == nil:
			continue
		case dialled.tunnelRefused && push.TestFailed(status):
			status.ErrorMsg = tunnelOff.AppendTo(status.GetErrorMsg())
		case !dialled.inDeltaCommand:
		case !push.TestFailed(status):
			dialled.diagnosis = nil
		case dialled.diagnosis == nil:
			dialled.diagnosis = &diagnosis{}
			d.startProbe(dialled)
		case dialled.diagnosis.lastResult != nil:
			status.ErrorMsg = dialled.diagnosis.lastResult.explainFailure(dialled.timeout).AppendTo(status.GetErrorMsg())
		}
		d.recordOutcome(dialled.endpoint.Host, status)
	}
}

// startProbe probes a link's endpoint in the background, unless a probe of that link or too many others
// still run. The caller holds d.mu.
func (d *Dials) startProbe(dialled *linkDial) {
	diagnosis := dialled.diagnosis
	if diagnosis.probing || d.ctx.Err() != nil || !tryAcquire(d.probePermits) {
		return
	}
	diagnosis.probing = true
	d.running.Go(func() {
		defer func() { <-d.probePermits }()
		ctx, cancel := context.WithTimeout(d.ctx, max(dialled.timeout, probeTimeout))
		defer cancel()
		began := time.Now()
		failure := d.noteUnsetProxy(d.probe(ctx, dialled.endpoint), dialled.endpoint)
		d.mu.Lock()
		defer d.mu.Unlock()
		isNew := failure != nil && (diagnosis.lastResult == nil || diagnosis.lastResult.failure == nil || diagnosis.lastResult.failure.Kind != failure.Kind)
		if isNew && d.ctx.Err() == nil {
			d.options.Logger.Warn("the node cannot link", "endpoint", dialled.endpoint.Host, "reason", failure)
		}
		diagnosis.probing, diagnosis.lastResult = false, &probeResult{failure, time.Since(began)}
	})
}

// tryAcquire acquires a permit from a semaphore without blocking, and reports whether it got one.
func tryAcquire(tokens chan<- struct{}) bool {
	select {
	case tokens <- struct{}{}:
		return true
	default:
		return false
	}
}

// commandedEndpointAt returns the endpoint with this HOST:PORT that the node was commanded to dial, or nil.
func (d *Dials) commandedEndpointAt(address string) *url.URL {
	d.mu.Lock()
	defer d.mu.Unlock()
	var newest *linkDial
	for _, l := range d.dialByLink {
		if l.endpoint.Host == address && (newest == nil || l.commandedAt.After(newest.commandedAt)) {
			newest = l
		}
	}
	if newest == nil {
		return nil
	}
	return newest.endpoint
}

// recordRefusedTunnel marks the commanded dials to this HOST:PORT, for which the node has asked for a
// tunnel that is off.
func (d *Dials) recordRefusedTunnel(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, l := range d.dialByLink {
		if l.endpoint.Host == address {
			l.tunnelRefused = true
			d.tunnelOffWarning.Do(func() { d.options.Logger.Warn("the node cannot link", "endpoint", address, "reason", tunnelOff) })
		}
	}
}
