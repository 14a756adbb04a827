//go:build drills

package drills_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/page"
	"github.com/slim-cp/slim-cp/test/rig/process"
)

// steppedAside is what a hub's sidecar logs when no path of others leads through its node.
const steppedAside = "the node has stepped aside"

// Every machine of the guides' fleet is rebooted in turn, as soon as the check of the guide passes.
// Nobody drains anything. Sites that are up lose no message, and get none twice unless it was retried.
func TestPatchDay(t *testing.T) {
	prepare(t)
	g := newGuideLab(t)
	g.deploy()
	g.expectCommands("the cluster", 3)
	hubA, hubB := g.addHubs()
	day := &patchDay{guideLab: g, sites: []*computer{g.addSite("berlin"), g.addSite("paris"), g.addSite("rome")}}
	day.check = strings.Replace(page.Section(t, "operate.md", "Maintenance and reboots")[0].Text, "--expect-nodes 3", "--expect-nodes 5", 1)

	talk := day.startConversation()
	g.shell(g.desk, day.check)
	for _, replica := range g.cluster {
		day.reboot(replica, day.expectNoRisk)
	}
	for _, hub := range []*computer{hubA, hubB} {
		sidecar := hub.units["slim-cp-sidecar"]
		day.reboot(hub, day.expectNoRisk)
		if !strings.Contains(sidecar.Text(process.Stderr), steppedAside) {
			t.Errorf("the sidecar of %s does not say %q", hub.name, steppedAside)
		}
	}
	// A site's sessions end with its applications, so the next site needs a new conversation.
	for i, site := range day.sites {
		if i > 0 {
			talk = day.startConversation()
		}
		talk.lose(t, site)
		day.reboot(site, func() {})
		day.judge(talk)
	}
}

// patchDay is a fleet of the guides whose machines are rebooted.
type patchDay struct {
	*guideLab
	sites []*computer
	check string // the commands that must pass before each reboot
	// reboots are those that have begun, in their order.
	reboots []reboot
}

type reboot struct {
	machine string
	began   time.Time
}

// reboot keeps a machine down for longer than departure_grace, and returns when the guide's check
// passes. whileDown is called before and after that grace ends.
func (d *patchDay) reboot(c *computer, whileDown func()) {
	began := time.Now()
	d.reboots = append(d.reboots, reboot{c.name, began})
	boot := d.shutDown(c)
	down := time.Now()
	whileDown()
	d.await("the end of the reboot", func() bool { return time.Since(down) > minWatch })
	whileDown()
	booted := time.Now()
	boot()
	d.shell(d.desk, d.check)
	d.t.Logf("%s stopped in %s, and the check passed %s after its start", c.name, seconds(down.Sub(began)), seconds(time.Since(booted)))
}

func (d *patchDay) expectNoRisk() {
	if status, err := d.try(d.desk, "slim-cp status --strict --wait"); err != nil {
		d.t.Errorf("%s: %v\n%s", d.rebootAt(time.Now()), err, status)
	}
}

// rebootAt names the last reboot before a moment.
func (d *patchDay) rebootAt(moment time.Time) string {
	for _, r := range slices.Backward(d.reboots) {
		if r.began.Before(moment) {
			return fmt.Sprintf("%s into the reboot of %s", seconds(moment.Sub(r.began)), r.machine)
		}
	}
	return "before the first reboot"
}

// conversation is two applications at each site. One has a session without retries with each other
// site, and the other is a member of a channel with retries.
type conversation struct {
	direct, channel traffic
	apps            map[*computer][]*process.Process
	began           time.Time
	// ends has the last moment that counts, for the flows from and to a site that has gone down.
	ends map[string]time.Time
}

// startConversation returns when all messages flow.
func (d *patchDay) startConversation() *conversation {
	c := &conversation{
		direct: traffic{flows: map[string]*flow{}}, channel: traffic{flows: map[string]*flow{}},
		apps: map[*computer][]*process.Process{}, ends: map[string]time.Time{},
	}
	// The names are new, since the routes of the last conversation may not have gone yet.
	talker := func(site *computer) string { return fmt.Sprint(site.name, "-talker-", len(d.reboots)) }
	member := func(site *computer) string { return fmt.Sprint(site.name, "-member-", len(d.reboots)) }
	start := func(reports *traffic, site *computer, program, name string, args []string) {
		p := d.lab.spawn(name, site.command(slices.Concat([]string{python, program, fmt.Sprint("http://127.0.0.1:", guideLocalPort), name}, args)...))
		reports.apps, c.apps[site] = append(reports.apps, &app{Process: p}), append(c.apps[site], p)
		p.WaitStdout(d.t, "ready", setupTime)
	}
	var members []string
	for _, site := range d.sites {
		members = append(members, member(site))
	}
	// The channel's moderator is the first member, and starts last.
	for _, site := range slices.Backward(d.sites) {
		var orders []string
		for _, other := range where(d.sites, func(other *computer) bool { return other != site }) {
			orders = append(orders, "talk:"+talker(other))
			c.direct.flows[talker(site)+">"+talker(other)] = &flow{}
			c.channel.flows[member(site)+">"+member(other)] = &flow{}
		}
		start(&c.direct, site, "app.py", talker(site), orders)
		start(&c.channel, site, "member.py", member(site), members)
	}
	d.await("messages between all sites", func() bool { return c.direct.steady(time.Second) && c.channel.steady(time.Second) })
	c.began = time.Now()
	return c
}

// lose ends the applications of a site that is about to go down. What is under way from or to that site no longer counts.
func (c *conversation) lose(t *testing.T, site *computer) {
	for _, reports := range []*traffic{&c.direct, &c.channel} {
		for name := range reports.flows {
			if strings.Contains(name, site.name) {
				c.ends[name] = time.Now().Add(-underWay)
			}
		}
	}
	for _, p := range c.apps[site] {
		p.Kill(t)
	}
}

// counted returns the messages of each flow that must arrive, up to a moment.
func (c *conversation) counted(reports *traffic, end time.Time) map[string]flow {
	reports.update()
	flows := map[string]flow{}
	for name, f := range reports.flows {
		flows[name] = f.between(c.began, cmp.Or(c.ends[name], end))
	}
	return flows
}

// judge ends a conversation once the aftermath of the last reboot is over.
func (d *patchDay) judge(c *conversation) {
	end := time.Now().Add(aftermath)
	isLost := func(m message) bool { return m.copies == 0 }
	isRepeated := func(m message) bool { return m.copies > 1 }
	// On a busy machine a message may be late, which is no loss.
	poll(aftermath+minWatch, func() bool {
		all := slices.Concat(slices.Collect(maps.Values(c.counted(&c.direct, end))), slices.Collect(maps.Values(c.counted(&c.channel, end))))
		return time.Since(end) > underWay && !slices.ContainsFunc(slices.Concat(all...), isLost)
	})
	for kind, reports := range map[string]*traffic{"point-to-point": &c.direct, "channel": &c.channel} {
		var all flow
		for name, f := range c.counted(reports, end) {
			all = append(all, f...)
			d.expectNone(name, "lost", where(f, isLost))
			if reports == &c.direct {
				d.expectNone(name, "repeated", where(f, isRepeated))
			}
			// A sender that has ended loses nothing either.
			if _, down := c.ends[name]; !down && len(f.between(end.Add(-recovered), end)) == 0 {
				d.t.Errorf("%s has stopped sending", name)
			}
		}
		d.t.Logf("%d %s messages: %d lost, %d repeated", len(all), kind, len(where(all, isLost)), len(where(all, isRepeated)))
	}
	for _, p := range slices.Concat(slices.Collect(maps.Values(c.apps))...) {
		p.Kill(d.t)
	}
}

func (d *patchDay) expectNone(name, fate string, messages flow) {
	if len(messages) > 0 {
		d.t.Errorf("%s: %d messages were %s, the first %s and the last %s",
			name, len(messages), fate, d.rebootAt(messages[0].sent), d.rebootAt(messages[len(messages)-1].sent))
	}
}
