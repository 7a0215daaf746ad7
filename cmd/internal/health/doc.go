// Package health decides what needs attention. The findings of groups come from internal/extras/lag/diagnosis, and all other
// rules are here. The commands kcoord status and kcoord check, the web page and the metrics show the result.
//
// The package runs in the server, and reads the admin API like any client. So a follower gets the leader's answers, even if the
// leader runs an older release. A part of the status that cannot be read counts as unknown, and never as healthy.
//
// Of the other folders in cmd/internal, it may import cli and server.
package health
