cluster_id: 858d1e69-71c3-4c11-80a9-cba698d5647f
failure_tolerance: 1
findings: []
generation: 2
index: 120
leader_id: cp-1-0a1b2c3d
leader_works: true
notes:
  - 'the active fleet configuration differs from this replica''s file: topology'
quorum_lost: false
replica_id: cp-2-00000002
replicas:
  - address: cp-1.example:50053
    applied_index: 120
    contact: ANSWERS
    draining: false
    health: healthy
    healthy: true
    lag: 0
    name: cp-1
    problem: ""
    ready: true
    replica_id: cp-1-0a1b2c3d
    role: LEADER
    schema: 1
    sessions: 12
    version: v1
  - address: cp-2.example:50053
    applied_index: 119
    contact: ANSWERS
    draining: false
    health: healthy
    healthy: true
    lag: 1
    last_contact_ms: 40
    name: cp-2
    problem: ""
    ready: true
    replica_id: cp-2-00000002
    role: VOTER
    schema: 1
    sessions: 0
    version: v1
  - address: cp-3.example:50053
    applied_index: 0
    contact: SILENT
    draining: false
    health: unreachable
    healthy: false
    lag: 0
    name: cp-3
    problem: 'cannot be reached: no connection to cp-3.example:50053'
    replica_id: cp-3-00000003
    role: VOTER
    schema: 0
    sessions: 0
    version: ""
  - address: cp-4.example:50053
    applied_index: 120
    contact: ANSWERS
    draining: false
    health: healthy
    healthy: true
    lag: 0
    last_contact_ms: 1500
    name: cp-4
    problem: ""
    ready: true
    replica_id: cp-4-00000004
    role: DEMOTED
    schema: 2
    sessions: 0
    version: v2
schema: 1
term: 3
