// Command forwardbench measures the cost of kcoord for requests that it forwards. It produces to a broker and fetches
// from it, alternately directly and through kcoord. It prints the median throughputs side by side, with the CPU time of
// each process.
//
//	forwardbench -direct BROKER -through KCOORD -broker-pid PID -kcoord-pid PID
//
// The raw rows measure the path itself: their client sends prepared requests, several at a time, and discards the
// responses. The kgo rows use franz-go, which builds, checks and decodes batches like a user's client. The topic has
// one partition and one replica, and its batches are not compressed.
package main
