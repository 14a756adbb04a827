//go:build interop

package interop_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/slim-cp/slim-cp/test/rig/process"
)

const (
	// appStart covers the start of the library and the subscription.
	appStart = 15 * time.Second
	// appAnswer is longer than the application's own deadlines for opening a
	// session, publishing and waiting for an echo, 5 s each.
	appAnswer = 20 * time.Second
)

// app is a running real application.
type app struct {
	*process.Process
	name     string
	id       string // the random instance id, as the application prints it
	commands int    // given so far
}

// event is one line of JSON that an application prints.
type event struct {
	Event   string
	Name    string
	ID      string
	From    string
	Text    string
	To      string
	Command string
	Error   string
	Answers []string
	At      int64 // of a message: when it arrived, in Unix milliseconds
	Sent    int   // in the answer to hush
}

// startApp runs an application on a node and returns when it has subscribed.
func startApp(t testing.TB, on *node, name string, options ...string) *app {
	t.Helper()
	return startScript(t, nextRelease(), "slim_app.py", on, name, options...)
}

// startScript is startApp for any script that takes commands as slim_app.py does.
func startScript(t testing.TB, release int, script string, on *node, name string, options ...string) *app {
	t.Helper()
	a := &app{name: name, Process: process.Start(t, process.Spec{
		Name: "application " + name,
		Path: python(release),
		Args: slices.Concat([]string{"-u", script, "--endpoint", "http://" + on.endpoint(), "--name", name}, options),
	})}
	a.id = a.waitEvent(t, "ready event", appStart, func(e event) bool { return e.Event == "ready" }).ID
	return a
}

func (a *app) waitEvent(t testing.TB, what string, within time.Duration, match func(event) bool) event {
	t.Helper()
	var found event
	a.WaitFor(t, what, within, func(line process.Line) bool {
		e, ok := parseEvent(line)
		found = e
		return ok && match(e)
	})
	return found
}

// waitCount waits until there have been so many events of a kind.
func (a *app) waitCount(t testing.TB, kind string, want int) {
	t.Helper()
	count := 0
	a.waitEvent(t, fmt.Sprintf("%s event %d", kind, want), appAnswer, func(e event) bool {
		if e.Event == kind {
			count++
		}
		return count >= want
	})
}

// texts returns the texts of all events of a kind, in their order.
func (a *app) texts(kind string) (texts []string) {
	for _, line := range a.Lines() {
		if e, ok := parseEvent(line); ok && e.Event == kind {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

func parseEvent(line process.Line) (event, bool) {
	var e event
	err := json.Unmarshal([]byte(line.Text), &e)
	return e, err == nil && line.Stream == process.Stdout
}

// do gives the application a command and waits until it is done.
func (a *app) do(t testing.TB, command string) {
	t.Helper()
	if err := a.try(t, command, appAnswer); err != nil {
		t.Fatal(err)
	}
}

// try gives the application a command, which may fail.
func (a *app) try(t testing.TB, command string, within time.Duration) error {
	t.Helper()
	_, err := a.ask(t, command, within)
	return err
}

// ask is try with the answer.
func (a *app) ask(t testing.TB, command string, within time.Duration) (event, error) {
	t.Helper()
	a.commands++
	id := strconv.Itoa(a.commands)
	a.WriteLine(t, id+" "+command)
	answer := a.waitEvent(t, "answer to "+command, within, func(e event) bool { return e.Command == id })
	if answer.Event != "done" {
		return answer, fmt.Errorf("application %s: %s: %s", a.name, command, answer.Error)
	}
	return answer, nil
}

// send opens a session to the name, and returns when the message was echoed.
func (a *app) send(t testing.TB, to, text string) {
	t.Helper()
	a.do(t, "send "+to+" "+text)
}

// received counts the messages with this text that came in.
func (a *app) received(text string) int {
	count := 0
	for _, line := range a.Lines() {
		if e, ok := parseEvent(line); ok && e.Event == "message" && e.Text == text {
			count++
		}
	}
	return count
}

// wantOnce waits for a message with this text, and checks that it came in once. An
// echo of it may be known before it.
func (a *app) wantOnce(t testing.TB, text string) {
	t.Helper()
	a.waitEvent(t, "message "+text, appAnswer, func(e event) bool { return e.Event == "message" && e.Text == text })
	if got := a.received(text); got != 1 {
		t.Errorf("%s %s received %q %d times, want once", a.name, a.id, text, got)
	}
}

// leave ends the application as its user would.
func (a *app) leave(t testing.TB) {
	t.Helper()
	a.Terminate(t, appStart)
}
