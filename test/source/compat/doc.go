// Package compat checks the promise in CONTRIBUTING.md: the documented interfaces of the latest release keep working, a quorum
// upgrades from it one node at a time, and the data of every release opens.
//
// Each release has a folder in testdata/releases, so most tests need no git history:
//
//	*.txt   flags, settings, protos, metrics, JSON fields and exit codes, one promise per line; only the latest release has them
//	*.zip   data folders that the release wrote; moves.zip also has a backup, watch.zip is from kcoord watch, and markers.zip
//	        and doubt.zip are from kcoord dev
//
// An older release lacks the archives for records that it did not write. The folders are named after commits, and CHANGELOG.md
// has their release numbers.
//
// Additions pass. If a promise is broken, restore the name. Delete its line only if users gain, and the changelog has their step.
// Never edit or delete an archive. A new kind of stored record needs a test that writes it and reads it back.
//
// To add a release, run this at its commit, and commit the new files:
//
//	go test ./test/source/compat ./api/leader -run Release -record NAME
//
// Then delete the previous release's *.txt, and its files in api/leader/testdata. Add the release's date and commit to CHANGELOG.md, and
// set rig.LatestRelease. In package quorum, raise both ends of the variable protocol. TestMixedQuorum and TestGoBack build the latest
// release from git's history, and need the tags kafka and full.
package compat
