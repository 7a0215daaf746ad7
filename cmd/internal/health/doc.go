// Package health decides what needs attention. It is the only place with such rules: kcoord status, kcoord check, the page and
// the metrics show its result.
//
// It runs in the server, and reads the admin API like any client. So a follower gets the leader's answers, also from an older
// release. A part that it cannot read counts as unknown, and never as healthy.
//
// Of the other folders in cmd/internal, it may import cli and server.
package health
