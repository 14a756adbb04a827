package simulator

// deliveryOutcome is what can happen to a message without an instance id, which takes any one route of
// its service. A worse outcome is greater.
type deliveryOutcome int

const (
	arrives deliveryOutcome = iota + 1
	isDropped
	loops
)

// serviceWalk follows all paths that a message without an instance id can take.
type serviceWalk struct {
	key      nameKey
	outcomes map[*connEnd]deliveryOutcome // the worst outcome of a message, by the connection over which it has come in
}

func (w *serviceWalk) worstOutcome(d *memoryDatapath, in *connEnd) deliveryOutcome {
	if known := w.outcomes[in]; in != nil && known != 0 {
		return known
	}
	next, served := d.unicastNextHops(w.key, in)
	worst := arrives
	if len(next) == 0 && !served && in != nil { // only a drop on the way counts, not a sender that has no route at all
		worst = isDropped
	}
	w.outcomes[in] = loops // provisional: a walk that comes back to this connection before it is finished has found a loop
	for _, p := range next {
		if !p.silent {
			worst = max(worst, w.worstOutcome(p.farEnd.owner, p.farEnd))
		}
	}
	w.outcomes[in] = worst
	return worst
}

// serviceDefects returns the defects of messages without an instance id, sent to each service of the
// chosen names that has several instances.
func (w *Network) serviceDefects(chosen, all []*announcedName, groups []string, senders map[string][]*memoryDatapath) (defects []Defect) {
	instances := map[serviceHashes]int{}
	for _, a := range all {
		instances[keyOf(a.name).service]++
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, a := range chosen {
		walk := serviceWalk{key: nameKey{service: keyOf(a.name).service, idHigh: noInstance, idLow: noInstance}, outcomes: map[*connEnd]deliveryOutcome{}}
		if instances[walk.key.service] < 2 {
			continue
		}
		delete(instances, walk.key.service) // once for each service
		parts := a.name.GetStrName()
		service := parts.GetStrComponent_0() + "/" + parts.GetStrComponent_1() + "/" + parts.GetStrComponent_2()
		for _, group := range groups {
			for _, sender := range senders[group] {
				if !sender.running {
					continue
				}
				switch walk.worstOutcome(sender, nil) {
				case loops:
					defects = append(defects, Defect{Kind: Loop, Sender: sender.fullID, Name: service})
				case isDropped:
					defects = append(defects, Defect{Kind: Lossy, Sender: sender.fullID, Name: service, Node: "an instance"})
				case arrives:
				}
			}
		}
	}
	return defects
}
