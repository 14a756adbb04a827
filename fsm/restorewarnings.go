package fsm

import "errors"

// ErrDestructive is wrapped by the error for a restore that has effects that need force.
var ErrDestructive = errors.New("the restore needs --force")

// lossesOfRestore returns the effects for which a restore needs force, one line each.
func lossesOfRestore(all Effects) []string {
	effects := all.NeedingForce()
	if effects.Has(SessionEnded) {
		return append(effects.Lines(), `no later restore undoes an eviction: "slim-cp eviction list" names the way back`)
	}
	return effects.Lines()
}

// RestoreWarnings returns what an operator must know of a restore, one line each.
func (i SnapshotInfo) RestoreWarnings() (lines []string) {
	for _, loss := range i.Losses {
		lines = append(lines, "the restore is forced: "+loss)
	}
	if groups := i.SecretsTakenBack; len(groups) > 0 {
		lines = append(lines, "the restore replaces or drops the present secret of "+formatGroups(groups))
	}
	if i.HasUnknownSecrets {
		lines = append(lines, "this cluster cannot know which secrets were replaced after the snapshot: "+
			"whoever has an older one can register again, "+
			`and a site with a newer one is refused. Set each such secret again with "slim-cp group add GROUP --secret-file FILE --force", `+
			`from the file "secret" of its site, or with "slim-cp topology apply" if your file holds it`)
	}
	return lines
}
