// Package health breaks running set-ups, and checks that kcoord status, the page and the next command say why a real client
// cannot commit. It also checks that a rolling restart raises no alarm.
//
// The tests without a build tag use the embedded broker. The tag kafka leaves them out, so that CI runs each test once.
package health
