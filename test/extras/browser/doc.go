// Package browser drives the page of a real kcoord in headless Chromium. It checks every view, live updates, hostile
// names and the keyboard. Each test also fails on an error in the browser's console, which includes violations of the
// content security policy, and on a request to another host.
//
// The tests need the build tag "browser", and Chromium on PATH or in the variable CHROMIUM. They talk to it through
// pipes, in the DevTools protocol.
//
//	go test -tags browser ./test/extras/browser
//	go test -tags browser ./test/extras/browser -screenshots DIR     # saves each view that a test opens, light and dark
//	go test -tags browser ./test/extras/browser -run Quorum -readme  # writes docs/images/page.png
package browser
