// Package health decides what needs attention. The findings of groups come from internal/extras/lag/diagnosis, and all other rules
// are here. kcoord status, kcoord check, the page and the metrics show the result.
//
// It runs in the server, and reads the admin API like any client. So a follower gets the leader's answers, also from an older
// release. A part that it cannot read counts as unknown, and never as healthy.
//
// Of the other folders in cmd/internal, it may import cli and server.
package health
