package upstream

import (
	"context"
	"net"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/kafka/hostacl"
)

const defaultTimeout = 3 * time.Second

// Options configure a Broker.
type Options struct {
	Addr string                                      // host:port of the broker
	Dial func(ctx context.Context) (net.Conn, error) // connects to the broker; replaces Addr
	// Seeds are addresses (host:port) of some brokers of a cluster. They turn on gateway mode, in which any broker of
	// the cluster can be asked. Without Seeds, there is one broker, at Addr or Dial.
	Seeds []string
	// DialTo connects to a broker of a cluster. Default: over TCP, with Account.Guard.
	DialTo func(ctx context.Context, addr string) (net.Conn, error)
	// Account is used for kcoord's own requests, never for those of clients.
	Account Account
	// HasSidecars means that the other brokers advertise the addresses of their sidecars. Connections to them use
	// SidecarTLS instead of Account.TLS.
	HasSidecars bool
	SidecarTLS  Handshake
	// IsSelf reports whether a connection leads back to kcoord itself. Default: this is not checked.
	IsSelf func(net.Conn) bool
	// CheckCluster returns an error if kcoord must not serve the cluster with this id. Until CheckCluster has accepted a cluster,
	// kcoord asks brokers for nothing but their cluster id. Default: kcoord serves the first cluster that answers.
	CheckCluster func(cluster string) error
	// LastCluster is the id of the cluster in kcoord's previous run, or empty. Only a sidecar may set it.
	LastCluster string
	// OnWrongCluster is called with the error of CheckCluster when no broker of the right cluster answers.
	OnWrongCluster func(error)
	// OnConnect is called each time the link that refreshes the topics opens a new connection. The callback should assume that
	// the cluster may have been rebuilt since the previous connection. It must not block.
	OnConnect func()
	// OnBrokers is called with the ids of the cluster's brokers after each refresh, in gateway mode.
	OnBrokers func(ids []int32)
	Log       zerolog.Logger
	// Advertised is kcoord's own host:port. In a cluster with several brokers, kcoord finds its broker by looking for the one
	// that advertises this address. Advertised is empty if kcoord's account connects to a listener that no clients use. kcoord
	// then looks for the broker that advertises Addr.
	Advertised string
	// NodeID is the id of the broker behind kcoord. Default: the id of the only broker, or of the one that advertises
	// kcoord's address.
	NodeID *int32
	// WithoutTopics means that only the brokers' addresses are needed. The view of the topics stays empty.
	WithoutTopics bool
	// HasNoClients means that kcoord only watches the broker's groups. Rights that the brokers deny to kcoord's account are then
	// not reported, because they would affect only clients.
	HasNoClients bool
	// WatchAuthorizer lets kcoord ask the brokers whether they have an authorizer. See Broker.MayHaveAuthorizer.
	WatchAuthorizer bool
	// WatchHostACLs lets kcoord read the ACLs. Otherwise Broker.HostACLs is empty.
	WatchHostACLs bool
	// HadHostACLs tells whether any ACL named a host when the previous run of kcoord last read the ACLs. It is nil if that is
	// unknown. kcoord uses this value until the current run has read the ACLs.
	HadHostACLs *bool
	// LastHostACLs are the ACLs of that read if HadHostACLs is true, and otherwise nil. They apply to brokers while the ACLs are
	// unknown.
	LastHostACLs *hostacl.Set
	// OnHostACLs is called after the first read of the ACLs, and after each read that finds a change. If it returns an error, it is
	// called again. It may be nil.
	OnHostACLs func(*hostacl.Set) error
	// HadNoAuthorizer tells whether the brokers had no authorizer in the previous run of kcoord. It applies only if no broker
	// responds.
	HadNoAuthorizer bool
	// OnAuthorizer reports whether a broker may have an authorizer. It is called after a refresh, with the first answer and with
	// each changed answer. If it returns an error, it is called again. It may be nil.
	OnAuthorizer func(mayHave bool) error
	// Refresh is the time between two refreshes of all topics. Default: 1 s.
	Refresh time.Duration
	// MaxAge is how long kcoord keeps using its cached topics while the broker cannot be reached. Default: 5 min.
	MaxAge time.Duration
	// Timeout limits each connection attempt and each request to a broker, except markers and lists of all topics. Default: 3 s.
	Timeout time.Duration
	// OnDeleted is called in its own goroutine when topics have been deleted. The map's keys are their names. Each value is the
	// id of a new topic with the same name, or zero if there is none. If OnDeleted returns an error, it is called again one
	// refresh interval later. Until it succeeds, new topics with these names are hidden.
	OnDeleted func(topics map[string][16]byte) error
}

func (o *Options) setDefaults() {
	if o.Refresh <= 0 {
		o.Refresh = time.Second
	}
	if o.MaxAge <= 0 {
		o.MaxAge = 5 * time.Minute
	}
	if o.Timeout <= 0 {
		o.Timeout = defaultTimeout
	}
	if o.OnDeleted == nil {
		o.OnDeleted = func(map[string][16]byte) error { return nil }
	}
	if o.CheckCluster == nil {
		o.CheckCluster = func(string) error { return nil }
	}
	if o.OnConnect == nil {
		o.OnConnect = func() {}
	}
	if o.OnWrongCluster == nil {
		o.OnWrongCluster = func(error) {}
	}
	if o.DialTo == nil {
		o.DialTo = o.Account.Guard.dial
	}
	if o.IsSelf != nil {
		o.DialTo = refuseSelf(o.DialTo, o.IsSelf)
	}
	if o.Dial == nil {
		addr, dialTo := o.Addr, o.DialTo
		o.Dial = func(ctx context.Context) (net.Conn, error) { return dialTo(ctx, addr) }
	}
}
