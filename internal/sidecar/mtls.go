package sidecar

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/slim-cp/slim-cp/internal/sleep"
	controllerpb "github.com/slim-cp/slim-cp/proto/controller/v1"
	slimcppb "github.com/slim-cp/slim-cp/proto/slimcp/v1"
)

// This file ties package links to the streams (protocol H6). Without Options.Links it does nothing.

var errNewSecret = errors.New("the sidecar has a new secret")

// offerMTLS returns how a registration asks for the list of neighbours, or nil.
func (a *attempt) offerMTLS(ctx context.Context) (_ *slimcppb.MTLSOffer, err error) {
	trust := a.sidecar.options.Links
	if trust == nil {
		return nil, nil
	}
	if a.identity, err = trust.Identify(ctx, a.request); err != nil {
		return nil, fmt.Errorf("make the link key: %w", err)
	}
	return &slimcppb.MTLSOffer{Listener: a.identity.Listener.GetEndpoint()}, nil
}

// useIdentity gives the node its files before it gets a command. A cluster before schema 6 has no terms.
func (a *attempt) useIdentity(terms *slimcppb.HoldTerms) {
	if a.identity == nil {
		return
	}
	a.sidecar.options.Links.Registered(a.identity)
	sleep.Wake(a.sidecar.wrote)
	if a.identity.Listener != nil && !terms.GetListsNeighbours() {
		a.log.Error("no site can link to this node, since the cluster is too old for links with mTLS: " +
			"upgrade all replicas to 0.4.0 or later, and finalize the upgrade")
	}
}

// takeNeighbours may run ahead of the terms. A list shows that the registration is committed.
func (a *attempt) takeNeighbours(list *slimcppb.NeighbourList) {
	if trust := a.sidecar.options.Links; trust != nil {
		trust.Registered(a.identity)
		trust.SetNeighbours(list)
		a.listed.Store(true)
		sleep.Wake(a.sidecar.wrote)
	}
}

// refreshLinks follows new CAs of links, and reports whether the sidecar should register with a new secret.
func (a *attempt) refreshLinks(ctx context.Context) (newSecret bool) {
	trust := a.sidecar.options.Links
	if trust == nil {
		return false
	}
	trust.Refresh()
	return a.listed.Load() && trust.HasNewSecret(ctx)
}

// listeners returns the node's listeners as they look from its own machine. The one behind the sidecar
// asks other sites for TLS, and has none itself.
func (a *attempt) listeners() []*controllerpb.ConnectionDetails {
	listeners := slices.Clone(a.request.GetConnectionDetails())
	for i, listener := range listeners {
		if a.identity != nil && listener == a.identity.Listener {
			listeners[i] = proto.CloneOf(listener)
			listeners[i].TlsRequired = false
		}
	}
	return listeners
}

// shutLinks stops accepting links.
func (s *Sidecar) shutLinks() {
	if s.options.Links != nil {
		s.options.Links.Shut()
	}
}

// disconnectLinks closes the accepted links too.
func (s *Sidecar) disconnectLinks(reason string) {
	if s.options.Links != nil {
		s.options.Links.Disconnect(reason)
	}
}
