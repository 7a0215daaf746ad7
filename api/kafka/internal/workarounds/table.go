// Package workarounds recognizes client libraries, and decides when kcoord works around their faults.
//
// It gets a connection's requests, the changes of the cluster and the time as arguments, and returns decisions. It has no socket,
// clock or goroutine. No workaround weakens a guard: each one does what a broker may do too, such as closing an idle connection.
//
// To see whether a library still needs a workaround, build kcoord without it, and run test/faults/survival with KCOORD_BIN:
//
//	go build -ldflags '-X github.com/kcoord/kcoord/api/kafka/internal/workarounds.Off=NAME' ./cmd/kcoord
//
// Some faults are rare, so one passing run proves nothing. TestWorkarounds in api/kafka runs each row with and without its workaround.
package workarounds

import "time"

// Name is a workaround's label in the metric.
type Name string

// The names of the workarounds.
const (
	WakeProducer     Name = "wake_producer"
	WakeUnused       Name = "wake_unused"
	RefuseLookup     Name = "refuse_lookup"
	Reset            Name = "reset"
	ListStandbys     Name = "list_standbys"
	CloseMisdirected Name = "close_misdirected"
	CloseLeaderless  Name = "close_leaderless"
	NameLogDir       Name = "name_log_dir"
	HideFetchError   Name = "hide_fetch_error"
	DelayJoin        Name = "delay_join"
)

// Row describes a workaround.
type Row struct {
	Name    Name
	Library string // the client library and its tested version
	Fault   string
	Action  string
	Test    string // the folder and name of a test that fails without the workaround
}

// Table has all workarounds.
var Table = []Row{
	{
		Name:    WakeProducer,
		Library: "librdkafka 2.16",
		Fault:   "A producer hangs after AddOffsetsToTxn if its group's coordinator has left Metadata (librdkafka's issue 5511).",
		Action:  "Close the silent producer's connection, once for each change of the cluster.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    WakeUnused,
		Library: "librdkafka 2.16",
		Fault:   "If that connection ends too early, or the lookup fails, the producer opens another one, and hangs without using it.",
		Action:  "Close new unused connections after a broker has left, and on a node without a leader. A gateway's own port also closes those that open just after a wake-up.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    RefuseLookup,
		Library: "librdkafka 2.16, franz-go 1.22",
		Fault:   "They ignore a coordinator's new address if the id stays the same, as it does when a gateway stops.",
		Action:  "Answer a repeated FindCoordinator with an unknown node id, so that the client refreshes its Metadata. Give librdkafka's consumer an error.",
		Test:    "test/faults/survival TestNamesOfTheBroker",
	},
	{
		Name:    Reset,
		Library: "franz-go 1.22",
		Fault:   "It takes an orderly close before the first response for missing SASL, and does not retry.",
		Action:  "End such a connection with a TCP reset.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    ListStandbys,
		Library: "Java before 4.0, aiokafka 0.15, kafka-python",
		Fault:   "They never return to their bootstrap servers, so they lose the cluster with the only gateway that they know.",
		Action:  "List all gateways in Metadata, even while these disagree on the brokers' addresses.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    CloseMisdirected,
		Library: "franz-go 1.22",
		Fault:   "After a stale DNS answer, it takes a follower for the leader until that connection ends.",
		Action:  "Close any client's connection after repeated NOT_COORDINATOR.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    CloseLeaderless,
		Library: "any",
		Fault:   "After NOT_ENOUGH_REPLICAS, a producer keeps its connection, so it stays at a node that is cut off.",
		Action:  "Close a connection that a node without a leader keeps refusing, or that is idle after such a node has refused a record.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    NameLogDir,
		Library: "Java 4.4",
		Fault:   "It takes a DescribeLogDirs response without a folder for CLUSTER_AUTHORIZATION_FAILED.",
		Action:  "Let a voter report one empty folder.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    HideFetchError,
		Library: "librdkafka 1.9 and 2.16",
		Fault:   "A consumer reads nothing after NOT_COORDINATOR on an OffsetFetch (librdkafka's issue 5586). Before 2.0, COORDINATOR_LOAD_IN_PROGRESS stops it too.",
		Action:  "Close the connection instead of sending the first error. Send REQUEST_TIMED_OUT instead of the second.",
		Test:    "api/kafka TestWorkarounds",
	},
	{
		Name:    DelayJoin,
		Library: "librdkafka 1.9",
		Fault:   "A joining consumer asks for Metadata three times. If all three fail, it waits up to five minutes for its next regular refresh.",
		Action:  "Close a connection of any librdkafka after a FindCoordinator or JoinGroup, if that connection reaches no broker.",
		Test:    "api/kafka TestWorkarounds",
	},
}

// Off is the name of a workaround to turn off. NewServer reads it. Only tests and their builds set it.
var Off string

// Server has the workarounds' state that all connections of a node share.
type Server struct {
	off     Name
	count   func(Name)
	changes changes
	lookups recentLookups
}

// NewServer returns a Server that calls count whenever it uses a workaround.
func NewServer(count func(Name)) *Server {
	return &Server{off: Name(Off), count: count, changes: changes{wokenAt: map[uint64]time.Time{}}, lookups: recentLookups{at: map[uint64]time.Time{}}}
}

// use reports whether a workaround is turned on, and if so counts one use in the metrics. So it must be the last condition of a
// decision.
func (s *Server) use(name Name) bool {
	if name == s.off {
		return false
	}
	s.count(name)
	return true
}
