package server

import (
	"github.com/slim-cp/slim-cp/internal/config"
	"github.com/slim-cp/slim-cp/southbound/roster"
)

func (s *Server) newRoster() *roster.Roster {
	members := func() (ids []string) {
		for _, member := range s.replica.Members() {
			ids = append(ids, member.ReplicaID)
		}
		return ids
	}
	return roster.New(roster.Options{
		ReplicaID: s.replica.ReplicaID(), BootID: s.replica.BootID(), Address: siteAddress(s.settings),
		Members: members, Conn: s.replica.MemberConn, Logger: s.logger.Named("roster"),
	})
}

// siteAddress returns the address at which sites should reach this replica, or "" if none is configured.
func siteAddress(settings *config.Config) string {
	if settings.Cluster == nil {
		return ""
	}
	return settings.Cluster.SiteAddress
}
