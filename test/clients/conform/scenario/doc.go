// Package scenario contains scripted clients for Kafka's group, transaction and quorum protocols. Package conform runs
// them and compares their transcripts with Kafka's.
//
// A scenario sends requests over raw connections. Its transcript has four kinds of lines:
//
//	> a: Heartbeat v4 {…}   a request on the connection named a
//	< a: Heartbeat v4 {…}   its response
//	# text                  a note, a wait or a restart
//	! text                  why the scenario could not go on
//
// Values that differ between runs, such as member ids, appear as «label». Values that no client may rely on are left
// out: error messages, throttle times, hosts, ports and timestamps. Lists are sorted, and null lists look like empty ones.
//
// Notes and the goals of Run.Until are part of the transcript. If you change one, record the transcript again.
//
// Files named *_client.go contain the requests and helpers for a topic. The other files of the topic contain its
// scenarios. All scenarios assume a single broker.
package scenario
