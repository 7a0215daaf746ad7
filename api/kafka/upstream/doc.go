// Package upstream connects kcoord to the broker or cluster behind it. It provides connections for forwarded requests,
// the versions that brokers support, and a view of their topics.
//
// # The view of topics
//
// The view is kcoord's cache of topic metadata. A question is a lookup of topics that goes to the broker. The
// coordinator makes two decisions with the view. A wrong decision could delete offsets.
//
// Does a topic exist? Every commit depends on this.
//
//   - If a topic exists, kcoord remembers this until the next refresh of the metadata. While the broker cannot be
//     reached, kcoord remembers it for MaxAge.
//   - If a topic does not exist, kcoord does not remember this. When a commit for the topic arrives, kcoord asks the
//     broker again. Questions that arrive meanwhile share the next request, so a burst causes only one request at a
//     time.
//   - A question about more than 300 topics is answered from the list of all topics, which is at most a second old.
//
// Was a topic deleted? Then its offsets are deleted, too. A response that does not contain the topic is not enough. A
// topic can also be missing when a broker starts, after a change of ACLs, or in a truncated response. A topic counts as
// deleted in two cases:
//
//   - Two complete responses in a row do not contain it (five, if they contain no topics at all), and the broker then
//     answers a question for its name with UNKNOWN_TOPIC_OR_PARTITION. All responses must come from the same cluster,
//     and other brokers must agree. A response does not count if it has lost __consumer_offsets, or if it is empty and the
//     broker may have restarted.
//   - Its name has another topic id than before, and the live brokers confirm that id: a majority answers, and none
//     disagrees. Until then the topic counts as missing. The old topic may have been deleted long ago: kcoord may have just
//     started, and learned the old id from a broker that lags. So only offsets that do not belong to the new id are deleted.
//
// Both tests can still be wrong, so the coordinator puts the offsets back if the topic returns with the same id.
//
// A new topic of the same name is hidden until OnDeleted has succeeded, and commits to it must be retried. So its first
// offsets are written after the old ones have been deleted.
//
// A topic can be created again between two refreshes. So the coordinator calls Verify before it returns an offset for a topic
// name. It also calls Verify before a commit by name, if the commit is the first of its connection or does not continue from the
// committed offset. Verify asks a second broker too, and fails if the two disagree. If the first answer is late, a gateway
// accepts another broker's answer, but only if it confirms the view.
//
// If a topic is deleted while kcoord is down, the view never sees the deletion. The coordinator stores topic ids for this case.
// It calls Expect to tell the view about a stored topic that is absent. If a new topic has the name, Confirm shows whether the
// brokers agree on the new id.
//
// One goroutine of the Broker sends all questions about topics, one after the other. It also refreshes the list of all topics,
// unless that list is slow. Then the list runs in the background, and less often (slow_lists.go).
//
// # The catalog
//
// Consumer groups assign the topics of a group.Catalog, and each change of it can start a rebalance. So the catalog changes
// only on proof: a topic is removed only when it counts as deleted, and a topic's number of partitions never falls. The catalog
// keeps its topics while the brokers are down, however long that takes. There is no catalog before the first refresh. In gateway
// mode, that refresh also asks a second broker, because the first one may lag.
//
// # Several brokers
//
// In gateway mode any broker of the cluster can answer. But a broker can run and still be useless. Without a connection
// to the controller, it gives no producer ids and never learns about new topics. So no question depends on a single
// broker. A link stays with a broker while its responses help. After an error, a timeout or a useless response, it
// continues with the next broker that is not known to be down.
//
// # Limits and quotas of the brokers
//
// A broker sees all clients at kcoord's address, so their connections count against the same limits as kcoord's own.
// The links for the view of topics, for markers and for producer ids therefore connect early and stay open, also on a
// follower (KeepOpen). After a broker's restart these links compete with the clients, and may have to wait until the
// broker accepts another connection. kcoord closes no client's connection to make room, because it cannot tell a full
// broker from an overloaded one.
//
// A request quota delays the next request of a connection. Links add this delay to their timeouts. Markers are exempt
// from quotas.
//
// # Reused addresses
//
// An address may lead to another broker at any time. So each new connection is checked before its first ordinary request
// (identity.go). Links do this themselves; the caller of DialClient must call Greet and CheckIdentity. Only the links of
// the view skip this, because they check the cluster id of their Metadata responses.
//
// # kcoord's account
//
// Links log in with Options.Account; the connections of DialClient never do. A link renews its session on the same
// connection before it sends a request, so an expired session never looks like a restarted broker or a lost marker.
//
// A topic that the account may not describe is missing in complete responses. A question for its name gets
// TOPIC_AUTHORIZATION_FAILED, whether the topic exists or not. So its offsets remain, and its markers wait.
package upstream
