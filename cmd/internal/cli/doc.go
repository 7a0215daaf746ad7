// Package cli contains what the commands of kcoord share: common flags, the client of the admin API, output as tables
// or data, the confirmation of changes, and exit codes.
//
// Each family of commands is a package below this one. A family exports only its command types, which cmd/kcoord lists
// for kong. Families do not import each other. Package moves has commands that two families share. Other packages here,
// such as check, logdir and rollback, do the work of a command. Small commands, such as config and token, are in cmd/kcoord.
//
// Code that only commands use belongs in this folder, such as the checks, the demo and kcoord init. Of the other folders in
// cmd/internal, it may import config, datafolder, downgrades, extras, health, server and usererror.
package cli
