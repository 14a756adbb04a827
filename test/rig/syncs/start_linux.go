//go:build amd64 || arm64

package syncs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// launchers has one launcher for each set of kinds that was asked for.
var launchers = struct {
	sync.Mutex
	byKinds map[Kind]*launcher
}{byKinds: map[Kind]*launcher{}}

// launcher starts programs from a thread that has a seccomp filter, which they inherit. The thread never
// ends: it cannot drop its filter, and its end would kill all children that are to die with their parent.
type launcher struct {
	listener listener
	commands chan *exec.Cmd
	results  chan error

	mu    sync.Mutex   // held during a start, so that a program's first call finds its hook
	hooks map[int]Hook // by process id
}

// Start is like cmd.Start, but hands the program's calls of these kinds to the hook.
func Start(cmd *exec.Cmd, kinds Kind, hook Hook) error {
	l, err := launcherFor(kinds)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.hooks, func(pid int, _ Hook) bool { return errors.Is(unix.Kill(pid, 0), unix.ESRCH) })
	l.commands <- cmd
	if err := <-l.results; err != nil {
		return err
	}
	l.hooks[cmd.Process.Pid] = hook
	return nil
}

func checkSupport() error {
	_, err := launcherFor(Sync)
	return err
}

func launcherFor(kinds Kind) (*launcher, error) {
	launchers.Lock()
	defer launchers.Unlock()
	if l := launchers.byKinds[kinds]; l != nil {
		return l, nil
	}
	l := &launcher{commands: make(chan *exec.Cmd), results: make(chan error), hooks: map[int]Hook{}}
	go l.runThread(kinds)
	if err := <-l.results; err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	go l.serve()
	launchers.byKinds[kinds] = l
	return l, nil
}

// runThread installs the filter and sends the result of that. It then starts each command that it gets.
func (l *launcher) runThread(kinds Kind) {
	runtime.LockOSThread()
	var err error
	if l.listener, err = filterThread(kinds); err != nil {
		runtime.UnlockOSThread()
		l.results <- err
		return
	}
	l.results <- nil
	for cmd := range l.commands {
		l.results <- cmd.Start()
	}
}

// serve answers the calls of all programs that the launcher has started.
func (l *launcher) serve() {
	for {
		n := l.listener.receive()
		go func() {
			var answer Answer
			if call, err := n.call(); err == nil { // An error means a bad argument, or a caller that has ended.
				answer = l.hookOf(int(n.thread))(call)
			}
			if answer.Delay > 0 {
				<-time.After(answer.Delay)
			}
			l.listener.answer(n, answer)
		}()
	}
}

// hookOf returns the hook of a thread's process, or that of its nearest ancestor with one. The calls of
// an orphan get the zero answer.
func (l *launcher) hookOf(thread int) Hook {
	for id := thread; id > 1; {
		process, parent := processAndParent(id)
		l.mu.Lock()
		hook := l.hooks[process]
		l.mu.Unlock()
		if hook != nil {
			return hook
		}
		id = parent
	}
	return func(Call) Answer { return Answer{} }
}

// processAndParent returns the id of a thread's process and that of its parent, or zeros if it has ended.
func processAndParent(thread int) (process, parent int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", thread))
	for line := range strings.Lines(string(status)) {
		switch key, value, _ := strings.Cut(line, ":"); key {
		case "Tgid":
			process, _ = strconv.Atoi(strings.TrimSpace(value))
		case "PPid":
			parent, _ = strconv.Atoi(strings.TrimSpace(value))
		}
	}
	return process, parent
}
