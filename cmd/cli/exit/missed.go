package exit

import (
	"fmt"
	"strings"
)

// maxNamedHubs bounds the hubs that an error names.
const maxNamedHubs = 10

// IfHubsMissed returns an error with the code UnknownOutcome if hubs have missed a revocation or an
// eviction, and nil if there are none.
func IfHubsMissed(hubs []string) error {
	if len(hubs) == 0 {
		return nil
	}
	names := strings.Join(hubs[:min(len(hubs), maxNamedHubs)], ", ")
	if more := len(hubs) - maxNamedHubs; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	return WithCode(UnknownOutcome, fmt.Errorf("the change is made, but not complete: no replica reaches %s. "+
		"Such a hub still admits the machines that this locks out, until its sidecar reaches a replica: "+
		"mend its connection, or stop that sidecar", names))
}
