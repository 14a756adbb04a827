package login

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/crypto/bcrypt"
	"golang.org/x/sync/singleflight"

	"github.com/slim-cp/slim-cp/caller"
	"github.com/slim-cp/slim-cp/config"
	"github.com/slim-cp/slim-cp/internal/input"
)

const (
	// maxGuesses wrong passwords may come from one host at once, and one more each
	// guessPause.
	maxGuesses = 10
	guessPause = 6 * time.Second
	// maxHosts are remembered for it.
	maxHosts = 10_000
	// maxVerified bounds the passwords that are known to be right. There are more than
	// users: one for each host, and a hash does not look beyond 72 bytes.
	maxVerified = 50_000
)

// users know passwords. A hash takes some 70 ms of a core. So passwords are verified one
// at a time, each once however many callers have it, and what was right is kept under a
// hash with a key of this process.
type users struct {
	byName map[string][]config.Secret
	key    []byte
	// unknown takes the time of a real hash for a user who does not exist. Nil: no
	// password is hashed.
	unknown []byte
	flights singleflight.Group
	turn    sync.Mutex

	mu       sync.Mutex
	verified map[[sha256.Size]byte]struct{}
	guesses  map[netip.Addr]guesses
}

// guesses are the wrong passwords that a host may try yet.
type guesses struct {
	left  int
	since time.Time
}

func newUsers(byName map[string][]config.Secret) *users {
	u := &users{
		byName: byName, key: make([]byte, sha256.Size),
		verified: map[[sha256.Size]byte]struct{}{}, guesses: map[netip.Addr]guesses{},
	}
	_, _ = rand.Read(u.key) // never fails
	for _, passwords := range byName {
		for _, password := range passwords {
			if password.IsHash() {
				u.unknown = []byte(password.Reveal())
			}
		}
	}
	return u
}

func (u *users) verify(ctx context.Context, credentials string) (caller.Caller, error) {
	user, password, err := userAndPassword(credentials)
	if err != nil {
		return caller.Caller{}, err
	}
	known := u.sum(user + ":" + password)
	host := hostOf(ctx)
	result := u.flights.DoChan(string(known[:])+host.String(), func() (any, error) { return nil, u.judge(host, known, user, password) })
	select {
	case judged := <-result:
		if judged.Err != nil {
			return caller.Caller{}, judged.Err
		}
	case <-ctx.Done():
		return caller.Caller{}, fmt.Errorf("%w: other passwords are verified: %w", ErrLater, ctx.Err())
	}
	return caller.Caller{Name: user, Names: []string{user}, Proof: caller.Basic}, nil
}

// judge returns nil if a password is right. A host that has guessed too often is not
// answered: its passwords would take the time of others. Only a password that this very host
// has proved passes that limit, or the answer would tell it when it has guessed right.
func (u *users) judge(host netip.Addr, known [sha256.Size]byte, user, password string) error {
	ofHost := u.sum(string(known[:]) + host.String())
	if u.wasVerified(ofHost) {
		return nil
	}
	if !u.guess(host, -1) {
		return fmt.Errorf("%w: too many wrong passwords from this host, try again in %v", ErrLater, guessPause)
	}
	if !u.wasVerified(known) && !u.isRight(known, user, password) {
		return fmt.Errorf("%w: wrong user name or password (user %.64q)", ErrRefused, user)
	}
	u.guess(host, 1) // it was none
	u.remember(ofHost)
	return nil
}

// isRight compares a password with those of a user, when it is its turn. What it takes does
// not tell whether the user exists.
func (u *users) isRight(known [sha256.Size]byte, user, password string) bool {
	u.turn.Lock()
	defer u.turn.Unlock()
	if u.wasVerified(known) { // for another host, while this one waited
		return true
	}
	// A node sends a password from a file with all that an editor has added.
	bare := func(text string) string { return cmp.Or(input.Bare(text), text) }
	hashes := func(hash []byte) bool {
		return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil ||
			bare(password) != password && bcrypt.CompareHashAndPassword(hash, []byte(bare(password))) == nil
	}
	right, hashed := false, false
	for _, accepted := range u.byName[user] {
		if accepted.IsHash() {
			hashed = true
			right = hashes([]byte(accepted.Reveal())) || right
			continue
		}
		own, given := u.sum(bare(accepted.Reveal())), u.sum(bare(password))
		right = hmac.Equal(own[:], given[:]) || right
	}
	if !hashed && u.unknown != nil {
		hashes(u.unknown)
	}
	if right {
		u.remember(known)
	}
	return right
}

func (u *users) sum(text string) (sum [sha256.Size]byte) {
	mac := hmac.New(sha256.New, u.key)
	_, _ = mac.Write([]byte(text))
	mac.Sum(sum[:0])
	return sum
}

func (u *users) wasVerified(known [sha256.Size]byte) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, ok := u.verified[known]
	return ok
}

func (u *users) remember(known [sha256.Size]byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.verified) >= maxVerified {
		clear(u.verified)
	}
	u.verified[known] = struct{}{}
}

// guess changes how many passwords a host may try yet, and reports whether it may.
func (u *users) guess(host netip.Addr, change int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.guesses) >= maxHosts {
		clear(u.guesses)
	}
	now, ok := time.Now(), true
	g, known := u.guesses[host]
	if !known {
		g = guesses{left: maxGuesses, since: now}
	}
	if more := int(now.Sub(g.since) / guessPause); more > 0 {
		g.left, g.since = min(maxGuesses, g.left+more), g.since.Add(time.Duration(more)*guessPause)
	}
	if g.left += change; g.left < 0 {
		g.left, ok = 0, false
	}
	u.guesses[host] = g
	return ok
}

// hostOf returns where a call came from. One that has IPv6 addresses has many: the network
// counts.
func hostOf(ctx context.Context) netip.Addr {
	address, _ := netip.ParseAddr(caller.FromPeer(ctx).Host()) // All behind a Unix socket have the zero address.
	if address = address.Unmap().WithZone(""); address.Is6() {
		network, _ := address.Prefix(64) // there is one
		return network.Addr()
	}
	return address
}
