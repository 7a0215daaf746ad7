package upstream

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

// authorizerRetry is the pause before a gateway asks again if a broker did not respond.
const authorizerRetry = 10 * time.Second

// authorizers tracks whether the brokers have an authorizer. That changes only when a broker restarts. So kcoord asks whenever
// it opens a new connection to refresh its metadata. A gateway also asks all brokers when one has joined or left.
type authorizers struct {
	hasNone   atomic.Bool // the broker that answers the refreshes has reported that it has no authorizer
	elsewhere atomic.Bool // some broker behind a gateway has an authorizer
	recheck   chan struct{}

	// Only Broker.run uses these fields.
	askedOn  net.Conn
	live     []int32
	reported *bool // the latest value for which Options.OnAuthorizer has returned no error
}

// MayHaveAuthorizer returns true unless the brokers have reported that they have no authorizer. The result stays the same while
// the brokers are down. It needs Options.WatchAuthorizer, and never waits.
func (b *Broker) MayHaveAuthorizer() bool {
	return !b.authorizers.hasNone.Load() || b.authorizers.elsewhere.Load()
}

// refreshAuthorizer asks the broker whether it has an authorizer, once for each connection of l. It runs after each successful
// refresh.
func (b *Broker) refreshAuthorizer(ctx context.Context, l *link) {
	a := &b.authorizers
	if !b.o.WatchAuthorizer || l.nc == nil {
		return
	}
	defer b.reportAuthorizer()
	if live := b.Live(); !slices.Equal(live, a.live) || l.nc != a.askedOn {
		a.live = live
		wait.Signal(a.recheck)
	}
	if l.nc == a.askedOn {
		return
	}
	isFirst := a.askedOn == nil
	a.askedOn = l.nc
	has, err := l.hasAuthorizer(ctx, b.Versions())
	if hadNone := a.hasNone.Swap(!has && err == nil); has && (hadNone || isFirst) {
		b.o.Log.Info().Str("broker", b.logName()).Msg("the broker has an authorizer, so kcoord checks the rights of clients")
	}
}

func (b *Broker) reportAuthorizer() {
	a, mayHave := &b.authorizers, b.MayHaveAuthorizer()
	if b.o.OnAuthorizer != nil && (a.reported == nil || *a.reported != mayHave) && b.o.OnAuthorizer(mayHave) == nil {
		a.reported = &mayHave
	}
}

// watchAuthorizers asks each broker behind a gateway whether it has an authorizer, because a rolling restart adds the authorizer
// to one broker at a time. It has its own goroutine, so that a broker that hangs does not delay the refreshes.
func (b *Broker) watchAuthorizers(ctx context.Context) {
	has := map[string]bool{} // whether each broker has an authorizer, by address; a broker that does not respond keeps its latest answer
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.authorizers.recheck:
		case <-retry:
		}
		retry = nil
		live := b.liveAddresses()
		if len(live) == 1 {
			live = nil // with a single broker, skip the requests below: refreshAuthorizer already asks that broker
		}
		for _, addr := range live {
			if answer, err := b.hasAuthorizerAt(ctx, addr); err == nil {
				has[addr] = answer
			} else {
				retry = time.After(authorizerRetry)
			}
		}
		b.authorizers.elsewhere.Store(slices.ContainsFunc(live, func(addr string) bool { return has[addr] }))
	}
}

func (b *Broker) hasAuthorizerAt(ctx context.Context, addr string) (bool, error) {
	var versions *kmsg.ApiVersionsResponse
	l := b.linkTo(addr)
	l.onVersions = func(resp *kmsg.ApiVersionsResponse) { versions = resp }
	defer l.close()
	if err := l.open(ctx); err != nil {
		return false, err
	}
	return l.hasAuthorizer(ctx, versions)
}

// hasAuthorizer asks the broker whether it has an authorizer. Only a broker without an authorizer answers DescribeAcls with
// SECURITY_DISABLED. So even a denied request gives the answer, and kcoord needs no rights. Call open first.
func (l *link) hasAuthorizer(ctx context.Context, versions *kmsg.ApiVersionsResponse) (bool, error) {
	last := cluster.MaxVersion(versions, kmsg.DescribeACLs)
	if last < 0 {
		return false, nil
	}
	req := &kmsg.DescribeACLsRequest{
		Version: min(last, 2), ResourceType: kmsg.ACLResourceTypeCluster, ResourceName: new(SoftwareName), // a filter that matches no ACL
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	if err := l.ask(ctx, req, resp); err != nil {
		return false, err
	}
	return resp.ErrorCode != kerr.SecurityDisabled.Code, nil
}
