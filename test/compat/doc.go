// Package compat checks that kcoord keeps the promises of its releases: programs that use a release keep working, and
// its data opens in every later build.
//
// Each release has a folder in testdata/releases, so the tests need no git history:
//
//	go-api.gz      exported Go names, and the fields and methods of the internal types in their signatures
//	*.txt          flags, settings, protos, metrics, JSON fields and exit codes, one promise per line
//	*.zip          data folders that the release wrote; moves.zip also has a backup, watch.zip is from kcoord watch,
//	               and samples.zip, refusals.zip and set-aside.zip each have one kind of private record
//
// If a promise is broken, restore the name or leave an alias. Never edit a release's files. Additions pass, but
// testdata/unreleased.txt must list each exported Go name that no release has. Review that list before a release.
// The test of the Go names has the tag heavy, because it downloads and builds a tool.
//
// The folders are named after commits. CHANGELOG.md has their release numbers.
//
// To add a release, run this at its commit, and commit the new files:
//
//	go test -tags heavy ./test/compat ./api/leader -run Release -record NAME
//
// Then add the release's date and commit to CHANGELOG.md, and set rig.LatestRelease. Add its former value to the lists in
// TestMixedQuorum and TestGoBack. These tests build the releases from git's history, and need the tags kafka and full.
//
// Releases before e65fcdbe have no moves, history or backups. Release f91a498 has even fewer files. It has no quorum,
// and docs/reference/releases.md lists how 3e8f25a differs from it.
package compat
