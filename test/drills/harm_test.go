//go:build drills

package drills_test

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file has the property of a fleet without faults. Whatever applications come and go, no link
// is replaced, no bystander loses a message, and no member of a channel hears one twice.

// aftermath outlasts the 5 s of a doubted withdrawal, or of copies that circle, and the review of
// the routes that follows.
const aftermath = 7 * time.Second

// startBystanders returns when applications on some pairs of nodes talk in both directions.
func (l *lab) startBystanders(pairs ...[2]*machine) { l.startTalkers("bystander-", pairs...) }

// startTalkers is startBystanders for applications whose names have a prefix of their own.
func (l *lab) startTalkers(prefix string, pairs ...[2]*machine) {
	orders := map[*machine][]string{}
	for _, ends := range pairs {
		for i, from := range ends {
			to := prefix + ends[1-i].name
			orders[from] = append(orders[from], "talk:"+to)
			l.traffic.flows[prefix+from.name+">"+to] = &flow{}
		}
	}
	for n, talks := range orders {
		l.traffic.apps = append(l.traffic.apps, &app{Process: l.startApp(n, append([]string{prefix + n.name}, talks...)...)})
	}
	l.await("the first messages", func() bool { return l.traffic.steady(time.Second) })
}

// linkIDs returns the ids and the ends of all links. A link that is replaced gets another id.
func (l *lab) linkIDs() (ids []string) {
	for _, link := range l.listLinks() {
		ids = append(ids, fmt.Sprint(link["link_id"], " ", link["source_node_id"], ">", link["dest_node_id"]))
	}
	slices.Sort(ids)
	return ids
}

// replacements returns what the replicas have logged about links that they replaced.
func (l *lab) replacements() (lines []string) {
	for _, r := range l.replicas {
		for _, line := range r.Lines() {
			if strings.Contains(line.Text, "replacing a link") {
				lines = append(lines, line.Text)
			}
		}
	}
	return lines
}

// harmOf does some work beside the bystanders, and returns what violates the property.
func (l *lab) harmOf(work func() error) (harm []string) {
	links, began := l.linkIDs(), time.Now()
	err := work()
	ended := time.Now().Add(aftermath)
	// On a busy machine a message may be late, which is no loss.
	flowed := poll(aftermath+10*s, func() bool {
		return time.Now().After(ended) && l.traffic.flowing(began, ended) && l.traffic.flowing(ended.Add(-recovered), ended)
	})
	if now := l.linkIDs(); !slices.Equal(links, now) {
		logged := l.replacements()
		harm = append(harm, fmt.Sprintf("the links %q have become %q; the logs have %d replacements:\n    %s", links, now, len(logged), firstOf(logged)))
	}
	c := l.traffic.measure(began, began, ended)
	summary := fmt.Sprintf("bystanders lost %d of %d messages in %v, and got %d twice; their longest gap was %s",
		c.lost, c.sent, ended.Sub(began).Round(s), c.duplicated, seconds(c.gap()))
	if !flowed || c.duplicated > 0 {
		harm = append(harm, summary)
	} else {
		l.t.Log(summary)
	}
	if twice := l.heardTwice(); len(twice) > 0 {
		harm = append(harm, fmt.Sprintf("%d messages were heard twice:\n    %s", len(twice), firstOf(twice)))
	}
	if err != nil {
		harm = append(harm, err.Error())
	}
	return harm
}

func firstOf(lines []string) string { return strings.Join(lines[:min(len(lines), 5)], "\n    ") }
