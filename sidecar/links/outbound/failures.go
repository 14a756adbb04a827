package outbound

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	"github.com/slim-cp/slim-cp/southbound/dialfailure"
	"github.com/slim-cp/slim-cp/southbound/push"
)

// failureIsRecentFor is how long a failed dial is reported. The leader dials a wanted link again sooner.
const failureIsRecentFor = 90 * time.Second

// Failure is the failed last dial of a HOST:PORT.
type Failure struct {
	Address string
	// Message has the cause and a remedy.
	Message string
	at      time.Time
}

// Failures returns the addresses whose last dial has failed recently, in order.
func (d *Dials) Failures() (failures []Failure) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.forgetOldFailures()
	for _, address := range slices.Sorted(maps.Keys(d.failureByAddress)) {
		failures = append(failures, d.failureByAddress[address])
	}
	return failures
}

// recordOutcome notes the node's answer to a dial, which may have the sidecar's diagnosis. The caller holds d.mu.
func (d *Dials) recordOutcome(address string, answer *controllerpb.ConnectionAck) {
	assumed := dialfailure.Refused
	switch {
	case answer.GetSuccess():
		delete(d.failureByAddress, address)
		return
	case push.TestFailed(answer):
		assumed = dialfailure.NoAnswer
	case push.IsTestDial(answer.GetLinkId()): // A test that passes ends with an error too.
		return
	}
	if d.forgetOldFailures(); len(d.failureByAddress) < maxLinks {
		_, message := dialfailure.Read(answer.GetErrorMsg(), assumed)
		d.failureByAddress[address] = Failure{address, message, time.Now()}
	}
}

func (d *Dials) forgetOldFailures() {
	maps.DeleteFunc(d.failureByAddress, func(_ string, f Failure) bool { return time.Since(f.at) > failureIsRecentFor })
}

// AddressIn returns the HOST:PORT in the JSON settings of a connection, or "".
func AddressIn(settings string) string {
	var config struct {
		Endpoint string `json:"endpoint"`
	}
	_ = json.Unmarshal([]byte(settings), &config) // After an error the endpoint is empty.
	if endpoint, ok := parseEndpoint(config.Endpoint); ok {
		return endpoint.Host
	}
	return ""
}
