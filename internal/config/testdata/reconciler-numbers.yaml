reconciler:
  reconcile_period: 0s
  max_requeues: -1
  workers: many
  base_retry_delay: 200
  enable_orphan_detection: "maybe"
sessions: {failover_grace: -1s, departure_grace: {nanos: 5}, replica_grace: {secs: x}}
limits: {max_message_size: 1}
# error: 3: reconciler.max_requeues: value "-1": accepted: a whole number from 0 to 2147483647
# error: 4: reconciler.workers: value "many": accepted: a whole number from 0 to 2147483647
# error: 5: reconciler.base_retry_delay: value "200": accepted: a duration such as "200ms", "60s" or "1h30m" (units ns, us, ms, s, m, h, d, w, y), or {secs: 60, nanos: 0}
# error: 6: reconciler.enable_orphan_detection: value "maybe": accepted: true, false
# error: 7: sessions.failover_grace: value "-1s": accepted: a duration such as "200ms", "60s" or "1h30m" (units ns, us, ms, s, m, h, d, w, y), or {secs: 60, nanos: 0}
# error: 7: sessions.departure_grace.secs: missing: accepted: whole seconds
# error: 7: sessions.replica_grace.secs: value "x": accepted: a whole number from 0 to 9223372035
# error: 8: limits.max_message_size: value "1": accepted: a whole number of MiB from 4 to 2047, such as 64 or 64MiB
