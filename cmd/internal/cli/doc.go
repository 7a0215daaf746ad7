// Package cli contains what the commands of kcoord share: common flags, the client of the admin API, output as tables
// or data, the confirmation of changes, and exit codes.
//
// Each family of commands is a package below this one. A family exports only its command types, which cmd/kcoord lists
// for kong. Families do not import each other. Packages moves and history are no families: they have commands
// that two families share.
//
// Code that only commands use belongs in this folder, such as the checks, the demo and kcoord init. Of the other folders in
// cmd/internal, it may import config, datafolder, downgrades, extras, health, server and usererror.
package cli
