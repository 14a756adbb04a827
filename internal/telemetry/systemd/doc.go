// Package systemd sends the messages of a service of Type=notify.
package systemd
