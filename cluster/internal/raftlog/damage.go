package raftlog

import (
	"errors"
	"fmt"
	"syscall"
)

// damageError marks an error that blames the content of a replica's files, or their absence.
type damageError struct{ error }

func (e damageError) Unwrap() error { return e.error }

// Damaged marks an error as damage, unless it shows that a file is out of reach. Only damage leads to a
// repair, and no restart cures it.
func Damaged(err error) error {
	if IsOutOfReach(err) {
		return err
	}
	return damageError{err}
}

// DamageIn returns the part of an error that Damaged has marked, or nil.
func DamageIn(err error) error {
	if damage, ok := errors.AsType[damageError](err); ok {
		return damage
	}
	return nil
}

// IsOutOfReach reports whether the system has refused access to a file that may well be sound, as for a
// permission, a lack of descriptors or a failed volume. A bad block is not out of reach: see package diskread.
func IsOutOfReach(err error) bool {
	errno, ok := errors.AsType[syscall.Errno](err)
	return ok && errno != syscall.ENOENT && errno != syscall.ENOTDIR && errno != syscall.EISDIR
}

// damagedFileError returns the ErrFailed for a log file that cannot be used. reason is an error, a text,
// or the value of a panic.
func damagedFileError(path string, reason any) error {
	if err, ok := reason.(error); ok && IsOutOfReach(err) {
		return fmt.Errorf("%w: %s cannot be read: %w", ErrFailed, path, err)
	}
	return Damaged(fmt.Errorf("%w: %s is damaged: %v", ErrFailed, path, reason))
}
