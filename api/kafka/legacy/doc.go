// Package legacy translates the requests that Kafka 4 removed (KIP-896) into versions that it serves, and translates
// the responses back. Package recordbatch converts the records in them. OffsetCommit and OffsetFetch are not here,
// because the coordinator answers all their versions.
//
// A translation may need several requests to the broker. They use the client's own connection, so the broker's quotas
// apply to the client. The client's next request waits meanwhile, as it does in Kafka.
//
// Translations keep no state between requests.
//
// # Memory
//
// Old requests and their responses cannot be streamed: a frame starts with its length, which is known only after the
// conversion. memory.go limits what all translations hold together. A translation waits for memory only while it has
// reserved none, so translations cannot deadlock. A Fetch reserves nothing while the broker waits for records.
package legacy
