package server

import (
	"context"
	"net"
	"time"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/localuser"
	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/strangers"
)

// These limits apply to a connection until its first authenticated call.
const (
	// maxStrangerBytes is how much an unauthenticated connection may send. It leaves room for the 64 KiB of each request that
	// HTTP/2 lets a client send without waiting for the server.
	maxStrangerBytes = 256 << 10
	maxStrangers     = 32
	// strangerPatience is how long an unauthenticated connection keeps its place before it can be evicted in favor of a waiting
	// connection. It must be short, because a waiting connection looks silent, and at the connection limit kcoord closes the
	// connection that has been silent longest. So during a flood of connections, a long wait would get the waiting connection
	// closed.
	strangerPatience = 250 * time.Millisecond
)

// openAdminAccess loads the certificates and tokens of the admin API, and checks that they suffice for the address of its
// listener l. If the admin API is off, l is nil. The certificates and tokens are loaded even then, because the HTTP port uses
// them too.
func (s *server) openAdminAccess(l net.Listener) (a admin.Access, err error) {
	c := s.config
	a.AsksKernel = localuser.IsSupported || c.IsSecured() // on macOS, which is only meant for trials, kcoord cannot identify local users; skip the check there unless the cluster is secured
	if c.AdminSSL.HasKeystore() {
		stores, err := s.openStores(c.AdminSSL)
		if err != nil {
			return a, err
		}
		a.TLS = stores.ServerConfig()
	}
	if c.AdminTokens != "" {
		if a.Tokens, err = admin.OpenTokens(c.AdminTokens); err != nil {
			return a, usererror.Mark(err)
		}
		s.watched = append(s.watched, &watchedFiles{setting: "admin.tokens.file", reload: a.Tokens.Reload, afterError: "only the tokens in valid lines work"})
	}
	if l == nil || l.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return a, nil
	}
	a.AsksKernel = a.Tokens == nil // if a network address has tokens configured, local callers need a token too
	switch {
	case a.TLS == nil && a.Tokens == nil:
		return a, usererror.Errorf("the admin API on %s cannot identify callers from the network: use a loopback address with --admin, or set admin.tokens.file and admin.ssl.keystore.location (see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md)", c.Admin)
	case a.TLS == nil:
		s.log.Warn().Msg("the admin API has no TLS, so its tokens cross the network unencrypted: set admin.ssl.keystore.location")
	case !a.HasCredentials():
		s.log.Warn().Msg("the admin API refuses all callers from the network, because it cannot identify them: set admin.tokens.file or admin.ssl.client.auth=required")
	}
	return a, nil
}

// limitAdmin limits the number of connections to the admin API, and the memory that unauthenticated callers can take.
func limitAdmin(l net.Listener, connections int, a *admin.Access) net.Listener {
	limited := limitConnections(localuser.Listen(l), connections)
	if !a.HasCredentials() && !a.AsksKernel {
		return limited
	}
	limited.maxStrangerBytes, a.OnAdmit = maxStrangerBytes, limited.trust
	limited.strangers = strangers.NewLimit(maxStrangers, strangerPatience)
	return limited
}

// serveAdmin starts the admin API. Even without a port of its own, it serves the calls that other nodes forward.
func (s *server) serveAdmin(l listeners, broker *admin.Broker, advertised string) *admin.Server {
	o := admin.Options{Coordinator: &s.nodes, Versions: &s.nodes, Broker: broker, Listener: s.kafka, Log: s.log, Node: &adminpb.DescribeNodeResponse{
		Version: s.version, Listen: addressOf(l.kafka, ""), Advertised: advertised, Upstream: s.config.Upstream, Instance: s.instance,
		WatchesOnly: s.config.WatchesOnly, Page: s.pageURL(l), TakesPort: s.config.TakesPort,
	}}
	if q := s.quorum; q != nil {
		o.Router, o.Quorum, o.BrokerOf = q.roles.route, q.replica, latestBrokerOf
		o.Node.NodeId = new(q.membership.NodeID)
	}
	o.Access, o.Backups, o.CurrentNode, o.Lag = s.adminAccess, s, s.nodes.latest.Load, &s.lags
	o.Metrics, o.Condition, o.Replicas = s.metrics, s.conditionReader(), s.replicasReader()
	o.Reload = s.requestReload
	if !s.isEmbedded {
		o.ClusterVersion, o.FeatureNeeds, o.RefusedDowngrade = s.clusterVersion, s.features.Needs, s.features.LatestRefusal
	}
	limited := limitAdmin(l.admin, s.fileLimits.admin, &o.Access)
	var a *admin.Server
	o.Status = func(ctx context.Context) (*adminpb.DescribeStatusResponse, error) {
		r := s.statusReader(a)
		r.AwaitsFindings = true
		return r.Read(ctx)
	}
	a = admin.New(o)
	s.metrics.MustRegister(newAttentionMetrics(a))
	s.onClose(func(ctx context.Context) error { a.Drain(ctx); return nil })
	if l.admin != nil {
		s.serve("admin", func() error { return a.Serve(ssl.Listen(limited)) })
	}
	return a
}
