// Package net has no code. The packages below it work on sockets: TLS, listeners, cheap reads and writes, and the identity of a
// peer.
//
// They know nothing of groups or transactions. Of the other folders in internal, it may import text and wait.
package net
