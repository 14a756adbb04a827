package southbound

import (
	"context"
	"sync"
	"time"

	"github.com/slim-cp/slim-cp/cluster/keyring"
	"github.com/slim-cp/slim-cp/fsm"
	"github.com/slim-cp/slim-cp/internal/sleep"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
	"github.com/slim-cp/slim-cp/southbound/note"
)

// This file ends the streams whose secret is no longer valid (protocol A13).

// secretCheckInterval is how often a stream on an old secret checks whether that has expired.
const secretCheckInterval = time.Second

// secretWatch is what a stream knows of the shared secret on which it rests.
type secretWatch struct {
	mu sync.Mutex
	// fingerprint is empty until the node's token has been verified with a secret.
	fingerprint string
	// awaitingEnd is true while a goroutine waits for the end of that secret.
	awaitingEnd bool
}

// secretValidity returns what has become of the secret of a stream whose registration is committed.
func (st *stream) secretValidity(view *fsm.View) keyring.Validity {
	w, credentials := &st.secret, st.registration.credentials
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fingerprint == "" && view.Fleet().GetRegistrationAuth() == fsm.SharedSecret {
		// The node has registered before authentication was turned on, so its token is verified now.
		proof, _ := st.service.authenticator.Authenticate(view, credentials) // A wrong token rests on no secret.
		w.fingerprint = proof.Secret
	}
	return st.service.keyring.Validity(view, credentials.Group, w.fingerprint, time.Now())
}

// beginSecretWatch records the secret that the committed registration has proved, and checks it.
func (st *stream) beginSecretWatch() {
	st.secret.mu.Lock()
	if st.secret.fingerprint == "" {
		st.secret.fingerprint = fsm.SecretFingerprint(st.registration.command.GetCredential())
	}
	st.secret.mu.Unlock()
	st.checkSecret()
}

// checkSecret starts to wait for the end of the stream's secret, if the group has another one. It does
// not block.
func (st *stream) checkSecret() {
	if !st.currentState().admission.everCommitted() || !isEnding(st.secretValidity(st.service.store.View())) {
		return
	}
	st.secret.mu.Lock()
	defer st.secret.mu.Unlock()
	if !st.secret.awaitingEnd {
		st.secret.awaitingEnd = true
		st.service.running.Go(st.awaitEndOfSecret)
	}
}

func isEnding(v keyring.Validity) bool { return v == keyring.Old || v == keyring.Revoked }

// awaitEndOfSecret ends the stream once its secret is revoked. It returns earlier if the stream ends, or
// the secret is the group's again.
func (st *stream) awaitEndOfSecret() {
	ctx, cancel := context.WithCancel(st.ctx)
	defer cancel()
	defer context.AfterFunc(st.service.background, cancel)()
	for {
		validity := st.secretValidity(st.service.store.View())
		if validity == keyring.Revoked && st.isRevocationConfirmed() {
			st.endForRevokedSecret()
			return
		}
		if !isEnding(validity) {
			break
		}
		if !sleep.For(ctx, sleep.Aligned(secretCheckInterval)) {
			return
		}
	}
	st.secret.mu.Lock()
	st.secret.awaitingEnd = false
	st.secret.mu.Unlock()
	st.checkSecret() // A change since the last check has found this goroutine still waiting.
}

// isRevocationConfirmed asks the leader, since a replica that lags may not know that an old secret has
// been given more time.
func (st *stream) isRevocationConfirmed() bool {
	view, ok := st.linearizableView()
	return ok && st.secretValidity(view) == keyring.Revoked
}

// endForRevokedSecret takes the node's links and routes away, and ends its stream.
func (st *stream) endForRevokedSecret() {
	st.log.Warn("ending the session of a node, since its secret is no longer valid")
	select {
	case <-st.registrationAnswered: // A node that misses this answer never registers again (protocol A1).
	case <-st.ctx.Done():
		return
	}
	if st.sidecar != nil {
		st.notifyRevoked()
	}
	st.endOnPurpose(errRevoked, st.sidecar == nil)
}

// notifyRevoked makes a sidecar give up its node's links.
func (st *stream) notifyRevoked() {
	st.outbox.offer(note.NewAckMessage(&slimcppb.SidecarNote{SecretRevoked: true}))
	st.flush()
}

// newSecretFingerprint returns the fingerprint of the group's secret if the stream rests on the old one,
// and else "".
func (st *stream) newSecretFingerprint(view *fsm.View) string {
	if !st.currentState().admission.everCommitted() || st.secretValidity(view) != keyring.Old {
		return ""
	}
	secret, _ := view.Secret(st.registration.credentials.Group)
	return st.service.keyring.Fingerprint(secret.Proto())
}
