package northbound

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slim-cp/slim-cp/cluster"
	"github.com/slim-cp/slim-cp/fsm"
)

// NoRoles is the value in cluster.MemberStatus.Roles for a listener without configured roles.
const NoRoles = "none"

// roleMismatchWarnings returns warnings if a caller's role may depend on which replica it calls.
func roleMismatchWarnings(members []cluster.MemberStatus) (notes []string) {
	byRoles := map[string][]string{}
	var older []string
	for _, member := range members {
		name, roles := fsm.ReplicaName(member.ReplicaID), strings.Join(member.Roles, " and ")
		switch {
		case roles != "":
			byRoles[roles] = append(byRoles[roles], name)
		case member.BootID != "": // the member answered but reports no roles, so it is an older version
			older = append(older, name)
		}
	}
	if len(byRoles) > 1 {
		var sides []string
		for roles, names := range byRoles {
			sides = append(sides, sortedList(names)+": "+roles)
		}
		slices.Sort(sides)
		notes = append(notes, fmt.Sprintf("the replicas grant different roles (%s): give all of them the same northbound.roles, and send SIGHUP",
			strings.Join(sides, "; ")))
	}
	anyRoles := slices.ContainsFunc(slices.Collect(maps.Keys(byRoles)), func(roles string) bool { return roles != NoRoles })
	if anyRoles && len(older) > 0 {
		notes = append(notes, "the roles of "+sortedList(older)+" cannot be compared: a replica older than 0.5.0 does not report them, "+
			"and takes new roles only at a restart")
	}
	return notes
}

func sortedList(names []string) string {
	return strings.Join(slices.Sorted(slices.Values(names)), ", ")
}
