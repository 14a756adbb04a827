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

	"github.com/slim-cp/slim-cp/internal/auth/caller"
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/internal/files/input"
)

const (
	// maxGuesses is the burst of wrong passwords that one host may try. The host regains one attempt
	// every guessRefillInterval.
	maxGuesses          = 10
	guessRefillInterval = 6 * time.Second
	// maxHosts limits the number of hosts whose wrong passwords are counted.
	maxHosts = 10_000
	// maxVerified limits the cache of verified passwords. The number of users does not bound it: each
	// host gets its own entry, and many passwords match one hash, since bcrypt ignores everything after
	// 72 bytes.
	maxVerified = 50_000
)

// passwordVerifier checks user names and passwords. A bcrypt hash takes about 70 ms of a core. So
// passwords are verified one at a time, and concurrent callers with the same password share one check.
// Correct passwords are cached as HMACs, with a random key of this process.
type passwordVerifier struct {
	passwordsByUser map[string][]config.Secret
	hmacKey         []byte
	// decoyHash is a real bcrypt hash that is compared for an unknown user, so that the check takes
	// equally long. It is nil if no password is hashed.
	decoyHash    []byte
	sharedChecks singleflight.Group
	compareMu    sync.Mutex

	mu             sync.Mutex
	verifiedHashes map[[sha256.Size]byte]struct{}
	guessesByHost  map[netip.Addr]guessBucket
}

// guessBucket is a token bucket that limits the wrong passwords of one host.
type guessBucket struct {
	remaining  int
	refilledAt time.Time
}

func newPasswordVerifier(byName map[string][]config.Secret) *passwordVerifier {
	u := &passwordVerifier{
		passwordsByUser: byName, hmacKey: make([]byte, sha256.Size),
		verifiedHashes: map[[sha256.Size]byte]struct{}{}, guessesByHost: map[netip.Addr]guessBucket{},
	}
	_, _ = rand.Read(u.hmacKey) // never fails
	for _, passwords := range byName {
		for _, password := range passwords {
			if password.IsHash() {
				u.decoyHash = []byte(password.Reveal())
			}
		}
	}
	return u
}

func (u *passwordVerifier) verify(ctx context.Context, credentials string) (caller.Caller, error) {
	user, password, err := userAndPassword(credentials)
	if err != nil {
		return caller.Caller{}, err
	}
	credentialsHash := u.keyedHash(user + ":" + password)
	host := hostOf(ctx)
	result := u.sharedChecks.DoChan(string(credentialsHash[:])+host.String(), func() (any, error) { return nil, u.checkPassword(host, credentialsHash, user, password) })
	select {
	case outcome := <-result:
		if outcome.Err != nil {
			return caller.Caller{}, outcome.Err
		}
	case <-ctx.Done():
		return caller.Caller{}, fmt.Errorf("%w: other passwords are verified: %w", ErrLater, ctx.Err())
	}
	return caller.Caller{Name: user, Names: []string{user}, AuthMethod: caller.Basic}, nil
}

// checkPassword returns nil if a password is correct. A host that has guessed too often gets ErrLater
// without a check, since its checks would delay other callers. Only a password already verified for
// this same host bypasses that limit; otherwise the response would reveal a correct guess.
func (u *passwordVerifier) checkPassword(host netip.Addr, credentialsHash [sha256.Size]byte, user, password string) error {
	ofHost := u.keyedHash(string(credentialsHash[:]) + host.String())
	if u.wasVerified(ofHost) {
		return nil
	}
	if !u.adjustGuesses(host, -1) {
		return fmt.Errorf("%w: too many wrong passwords from this host, try again in %v", ErrLater, guessRefillInterval)
	}
	if !u.wasVerified(credentialsHash) && !u.passwordMatches(credentialsHash, user, password) {
		return fmt.Errorf("%w: wrong user name or password (user %.64q)", ErrRefused, user)
	}
	u.adjustGuesses(host, 1) // refund the attempt, since the password was correct
	u.recordVerified(ofHost)
	return nil
}

// passwordMatches reports whether a password is one of the user's passwords. Comparisons run one at a
// time. An unknown user is compared with a decoy hash, so it takes as long as a user with one hash of
// the decoy's cost.
func (u *passwordVerifier) passwordMatches(credentialsHash [sha256.Size]byte, user, password string) bool {
	u.compareMu.Lock()
	defer u.compareMu.Unlock()
	if u.wasVerified(credentialsHash) { // verified for another host while this call waited for the lock
		return true
	}
	// A node sends a password file's content as it is, so ignore what an editor may have added, such as
	// a final newline.
	bare := func(text string) string { return cmp.Or(input.TrimBOMAndNewline(text), text) }
	hashes := func(hash []byte) bool {
		return bcrypt.CompareHashAndPassword(hash, []byte(password)) == nil ||
			bare(password) != password && bcrypt.CompareHashAndPassword(hash, []byte(bare(password))) == nil
	}
	right, hashed := false, false
	for _, accepted := range u.passwordsByUser[user] {
		if accepted.IsHash() {
			hashed = true
			right = hashes([]byte(accepted.Reveal())) || right
			continue
		}
		own, given := u.keyedHash(bare(accepted.Reveal())), u.keyedHash(bare(password))
		right = hmac.Equal(own[:], given[:]) || right
	}
	if !hashed && u.decoyHash != nil {
		hashes(u.decoyHash)
	}
	if right {
		u.recordVerified(credentialsHash)
	}
	return right
}

func (u *passwordVerifier) keyedHash(text string) (sum [sha256.Size]byte) {
	mac := hmac.New(sha256.New, u.hmacKey)
	_, _ = mac.Write([]byte(text))
	mac.Sum(sum[:0])
	return sum
}

func (u *passwordVerifier) wasVerified(credentialsHash [sha256.Size]byte) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, ok := u.verifiedHashes[credentialsHash]
	return ok
}

func (u *passwordVerifier) recordVerified(credentialsHash [sha256.Size]byte) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.verifiedHashes) >= maxVerified {
		clear(u.verifiedHashes)
	}
	u.verifiedHashes[credentialsHash] = struct{}{}
}

// adjustGuesses adds change to a host's remaining password attempts. It returns false if the host has
// too few left.
func (u *passwordVerifier) adjustGuesses(host netip.Addr, change int) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.guessesByHost) >= maxHosts {
		clear(u.guessesByHost)
	}
	now, ok := time.Now(), true
	g, isKnown := u.guessesByHost[host]
	if !isKnown {
		g = guessBucket{remaining: maxGuesses, refilledAt: now}
	}
	if more := int(now.Sub(g.refilledAt) / guessRefillInterval); more > 0 {
		g.remaining, g.refilledAt = min(maxGuesses, g.remaining+more), g.refilledAt.Add(time.Duration(more)*guessRefillInterval)
	}
	if g.remaining += change; g.remaining < 0 {
		g.remaining, ok = 0, false
	}
	u.guessesByHost[host] = g
	return ok
}

// hostOf returns the IP address that a call came from. For IPv6 it returns the /64 network, since one
// host may have many addresses.
func hostOf(ctx context.Context) netip.Addr {
	address, _ := netip.ParseAddr(caller.FromPeer(ctx).Host()) // All callers on a Unix socket get the zero address.
	if address = address.Unmap().WithZone(""); address.Is6() {
		network, _ := address.Prefix(64) // cannot fail for an IPv6 address
		return network.Addr()
	}
	return address
}
