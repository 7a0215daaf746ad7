// Package quorum tests elections, restores and operators' mistakes with real kcoord processes. The tests with the build
// tag kafka need a real broker, strace or OpenSSL 3. The tag leaves out the others, so that CI runs each test once.
package quorum
