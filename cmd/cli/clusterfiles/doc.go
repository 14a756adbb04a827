// Package clusterfiles writes the directory of "slim-cp config generate": the CAs, a topology, and a
// folder for each replica and operator.
//
// The CAs, encryption keys, topology and shared settings at the top are sources: they are made once and
// then belong to the user. The folders are derived from the sources and the inventory, and each run
// brings them up to date. The inventory has a digest of each derived file, by which a run recognizes an
// edit and leaves the file alone. The topology is rewritten only if the hubs change, and only if nobody
// has edited it.
//
// Read generate.go first, which has the order of a run. settings.go and merge.go make a replica's file,
// roles.go and rolechecks.go decide who has access, edits.go handles a file that the user has edited,
// and hubs.go makes the topology. access.go describes who has access, and openports.go, ports.go and
// fleetkeys.go warn of shared settings that may surprise.
//
// For a cluster in Kubernetes, kubernetes.go names the pods, and chart.go writes a Secret and values in
// place of the replicas' files.
package clusterfiles
