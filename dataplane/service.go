package dataplane

// fate is what can happen to a message without an instance id, which takes any one route of its
// service. A worse fate is greater.
type fate int

const (
	arrives fate = iota + 1
	isDropped
	circles
)

// serviceWalk follows all ways of such messages.
type serviceWalk struct {
	key   nameKey
	fates map[*port]fate // by the port over which a message has come in
}

func (w *serviceWalk) follow(d *memoryDatapath, in *port) fate {
	if known := w.fates[in]; in != nil && known != 0 {
		return known
	}
	next, served := d.choices(w.key, in)
	worst := arrives
	if len(next) == 0 && !served && in != nil { // a sender without a route is no defect of the service
		worst = isDropped
	}
	w.fates[in] = circles // if the message comes here again before its fate is known
	for _, p := range next {
		if !p.silent {
			worst = max(worst, w.follow(p.other.owner, p.other))
		}
	}
	w.fates[in] = worst
	return worst
}

// serviceDefects sends messages without an instance id to the services of some names, if they have
// several instances.
func (w *Network) serviceDefects(chosen, all []*announcement, groups []string, senders map[string][]*memoryDatapath) (defects []Defect) {
	instances := map[prefix]int{}
	for _, a := range all {
		instances[keyOf(a.name).prefix]++
	}
	w.mu.RLock()
	defer w.mu.RUnlock()
	for _, a := range chosen {
		walk := serviceWalk{key: nameKey{prefix: keyOf(a.name).prefix, high: noInstance, low: noInstance}, fates: map[*port]fate{}}
		if instances[walk.key.prefix] < 2 {
			continue
		}
		delete(instances, walk.key.prefix) // once for each service
		parts := a.name.GetStrName()
		service := parts.GetStrComponent_0() + "/" + parts.GetStrComponent_1() + "/" + parts.GetStrComponent_2()
		for _, group := range groups {
			for _, sender := range senders[group] {
				if !sender.running {
					continue
				}
				switch walk.follow(sender, nil) {
				case circles:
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
