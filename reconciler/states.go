package reconciler

// reading says which of its node's lists a driver has yet to ask for. In the two states that end
// in First, what the node holds is not known, so the driver sends no command before it has asked.
type reading uint8

const (
	readNothing          reading = iota // The mirror is trusted, or the lists are on their way.
	readConnections                     // Commands go on until the connections have their turn.
	readBoth                            // Commands go on until both lists have their turn.
	readConnectionsFirst                // Only a new driver is in this state (see planFirstLists).
	readBothFirst                       // Every state leads here, by needLists.
)

func (r reading) first() bool { return r >= readConnectionsFirst }
func (r reading) both() bool  { return r == readBoth || r == readBothFirst }

// wantConnections and wantBoth add to what is read, and do not change whether commands wait.
func (r *reading) wantConnections() { *r = max(*r, readConnections) }

func (r *reading) wantBoth() {
	if r.first() {
		*r = readBothFirst
	}
	*r = max(*r, readBoth)
}

// ask says what is asked for now. A driver with an inherited view asks for the connections ahead
// of both lists, which stay wanted: the connections say what to expect.
func (r *reading) ask(inherited bool) (connectionsOnly bool) {
	if inherited && r.both() {
		return true
	}
	connectionsOnly, *r = !r.both(), readNothing
	return connectionsOnly
}

// assume lets commands go on with a mirror that was made of the inherited view.
func (r *reading) assume() { *r = min(*r, readBoth) }

// stage says what became of the first command of a driver's stream (protocol C3). It changes once.
type stage uint8

const (
	stageWaiting   stage = iota // The stream cannot be called yet, and the driver has sent nothing.
	stageBegun                  // The driver took the first command over, at driver.since.
	stageContinued              // The stream answered it in an earlier session; driver.since is zero.
)

// silenceReport says whether the log knows of driver.silent.
type silenceReport uint8

const (
	reportSettled silenceReport = iota // No proposal is out, and none is due.
	reportOut                          // One proposal is out; a change of driver.silent waits for it.
	reportDue                          // The log did not take the proposal, and timerSilence repeats it.
)

// flightPhase says what the flight in a driver's slot waits for.
type flightPhase uint8

const (
	flightAsking     flightPhase = iota // The node owes an answer.
	flightListing                       // The node owes lists, which hold a place of the listLimiter.
	flightUnanswered                    // The node has said nothing for long, which checkSilence judges.
	flightProposing                     // The outcome is on its way to the log; no phase follows.
)
