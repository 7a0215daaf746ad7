// Package demo shows a newcomer what kcoord does. It begins with kcoord watch (watch.go), which undoes a reset at a broker
// whose clients never connect to kcoord.
//
// The second part runs a consumer group through kcoord, kills kcoord while commits are in flight, starts it again, and
// checks that no acknowledged offset was lost.
//
// The demo prints only what it has measured. When kcoord is killed, the members stop committing. They continue only
// after the demo has read the stored offsets. Otherwise they could commit a lost offset again, and it would look as if
// it had never been lost. Each stored offset must be the last acknowledged one, or one that was sent after it.
//
// The third part (undo.go) resets the group by mistake, finds the reset in the history, and undoes it.
//
// The fourth part (exactly_once.go) copies records with transactions. One of two workers dies during a transaction, and
// its late requests are refused.
//
// The fifth part (downgrade.go) downgrades kcoord. The downgrade is first refused, then forced, and then undone.
//
// kcoord runs as a child process with a port on the loopback interface and a temporary folder. Run ends the
// process and removes the folder before it returns.
package demo
