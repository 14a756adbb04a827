package reconciler

// stage says what became of the first command of a driver's stream (protocol C3). It changes once.
type stage uint8

const (
	stageWaiting   stage = iota // The stream cannot be called yet, and the driver has sent nothing.
	stageBegun                  // The driver took the first command over.
	stageContinued              // The stream answered it in an earlier session.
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
	flightListing                       // The node owes lists, which hold a place of the resync.Limiter.
	flightUnanswered                    // The node has said nothing for long, which checkSilence judges.
	flightProposing                     // The outcome is on its way to the log; no phase follows.
)
