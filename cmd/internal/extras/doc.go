// Package extras has no code. The packages below it show the extras to operators: the page, and the history's commands.
//
// Of the other folders in cmd/internal, it may import cli, health, server and usererror.
package extras
