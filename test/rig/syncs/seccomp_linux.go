//go:build amd64 || arm64

package syncs

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/unix"
)

// kindOf has the kind of each system call, by its number.
var kindOf = map[int32]Kind{
	unix.SYS_FSYNC: Sync, unix.SYS_FDATASYNC: Sync,
	unix.SYS_PWRITE64: WriteAt,
	unix.SYS_RENAMEAT: Rename, unix.SYS_RENAMEAT2: Rename,
	unix.SYS_UNLINKAT: Remove,
	unix.SYS_WRITE:    Write,
}

const (
	// maxUnseenWrite is the size of the writes with which Go's runtime wakes its poller. The launcher's
	// thread makes them too, and no hook can run while the runtime waits for that thread.
	maxUnseenWrite = 8
	// thirdArgumentOffset is where the kernel's struct seccomp_data has the low half of a call's third argument.
	thirdArgumentOffset = 32
)

// listener is the descriptor on which the kernel reports the calls that a filter has stopped.
type listener uintptr

// notification is the kernel's struct seccomp_notif.
type notification struct {
	id        uint64
	thread    uint32
	_         uint32 // flags
	number    int32
	_         uint32 // architecture
	_         uint64 // instruction pointer
	arguments [6]uint64
}

// response is the kernel's struct seccomp_notif_resp.
type response struct {
	id           uint64
	_            int64 // the call's result
	negatedErrno int32
	flags        uint32
}

// filterThread installs a filter for these kinds on the calling thread alone.
func filterThread(kinds Kind) (listener, error) {
	steps := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // loads the call's number
	for number, kind := range kindOf {
		if kinds&kind != 0 && kind != Write {
			steps = append(steps,
				unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: uint32(number), Jf: 1},
				unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
		}
	}
	if kinds&Write != 0 { // It comes last, since it replaces the call's number with the size.
		steps = append(steps,
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_WRITE, Jf: 3},
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: thirdArgumentOffset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K, K: maxUnseenWrite, Jf: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF})
	}
	steps = append(steps, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW})
	program := unix.SockFprog{Len: uint16(len(steps)), Filter: &steps[0]}

	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("prctl: %w", err)
	}
	install := func(flags uintptr) (uintptr, unix.Errno) {
		fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
			unix.SECCOMP_FILTER_FLAG_NEW_LISTENER|flags, uintptr(unsafe.Pointer(&program)))
		return fd, errno
	}
	// Ask that no signal interrupts a call that waits. Before Linux 5.19 one does, and the hook then sees
	// the call twice.
	fd, errno := install(unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
	if errno == unix.EINVAL {
		fd, errno = install(0)
	}
	if errno != 0 {
		return 0, fmt.Errorf("seccomp: %w", errno)
	}
	return listener(fd), nil
}

// receive waits for the next call.
func (l listener) receive() notification {
	for {
		var n notification
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(l), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n)))
		switch errno {
		case 0:
			return n
		case unix.EINTR, unix.ENOENT: // A signal has interrupted this wait, or the call.
		default:
			panic(fmt.Errorf("receive an intercepted call: %w", errno)) // The programs would hang.
		}
	}
}

// answer lets a call go on. It does nothing if the caller has ended.
func (l listener) answer(n notification, answer Answer) {
	r := response{id: n.id, negatedErrno: -int32(answer.Errno)}
	if answer.Errno == 0 && !answer.Skip {
		r.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
	}
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall(unix.SYS_IOCTL, uintptr(l), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&r)))
	}
}

// call decodes the arguments of a notification.
func (n notification) call() (call Call, err error) {
	call.Kind = kindOf[n.number]
	if call.Kind == Rename || call.Kind == Remove {
		call.Path, err = n.pathAt(int32(n.arguments[0]), n.arguments[1])
		return call, err
	}
	if call.Kind == WriteAt {
		call.Bytes, call.Offset = int64(n.arguments[2]), int64(n.arguments[3])
	}
	call.Descriptor = fmt.Sprintf("/proc/%d/fd/%d", n.thread, int32(n.arguments[0]))
	call.Path, err = os.Readlink(call.Descriptor)
	return call, err
}

// pathAt returns the absolute path for a descriptor of a directory, and a name in the caller's memory.
func (n notification) pathAt(directory int32, address uint64) (string, error) {
	name, err := n.stringAt(address)
	if err != nil || filepath.IsAbs(name) {
		return name, err
	}
	link := fmt.Sprintf("/proc/%d/fd/%d", n.thread, directory)
	if directory == unix.AT_FDCWD {
		link = fmt.Sprintf("/proc/%d/cwd", n.thread)
	}
	parent, err := os.Readlink(link)
	return filepath.Join(parent, name), err
}

// stringAt reads a path from the caller's memory.
func (n notification) stringAt(address uint64) (string, error) {
	memory, err := os.Open(fmt.Sprintf("/proc/%d/mem", n.thread))
	if err != nil {
		return "", err
	}
	defer func() { _ = memory.Close() }()
	buffer := make([]byte, unix.PathMax)
	count, err := memory.ReadAt(buffer, int64(address)) // It fails at the end of a mapping, which may follow the path.
	path, _, ended := bytes.Cut(buffer[:count], []byte{0})
	if !ended {
		return "", errors.Join(unix.ENAMETOOLONG, err)
	}
	return string(path), nil
}
