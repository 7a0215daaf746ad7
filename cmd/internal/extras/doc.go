// Package extras has no code. The packages below it show kcoord's extra features to operators: they contain the web page, and the
// commands for the history of groups.
//
// Of the other folders in cmd/internal, it may import cli, health, server and usererror.
package extras
