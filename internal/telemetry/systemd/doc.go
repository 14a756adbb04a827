// Package systemd speaks to the service manager: the messages of Type=notify, the watchdog, and the
// priorities of the journal.
package systemd
