package upstream

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/exchange"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
)

const (
	// versionsAge is how long a broker's versions and features are used before they are requested again.
	versionsAge = 30 * time.Second
	// fallbackAge is how long an older version of ApiVersions is used before the newest is tried again.
	fallbackAge = 5 * time.Minute
)

// allVersions are the versions of ApiVersions that links send. The response shows all of the broker's features in version 4, some
// of them in version 3, and none in version 0.
var allVersions = []int16{4, 3, 0}

// fallback remembers which versions of ApiVersions a cluster tolerates. Kafka answers an unknown version with an error, but some
// other services close the connection. All links to a cluster share one fallback. If a link's fallback is nil, the link does not
// try older versions after a closed connection.
type fallback struct {
	mu         sync.Mutex
	tolerated  []int16 // the versions that the cluster tolerates: a suffix of allVersions
	until      time.Time
	answeredAt time.Time // when a broker last answered the newest version
}

// versions returns the versions to send, the newest first.
func (f *fallback) versions() []int16 {
	if f == nil {
		return allVersions
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.until) {
		return f.tolerated
	}
	return allVersions
}

func (f *fallback) limitTo(versions []int16) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.tolerated, f.until = versions, time.Now().Add(fallbackAge)
}

func (f *fallback) answered(version int16) {
	if f == nil || version != allVersions[0] {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.answeredAt = time.Now()
}

// mayHelp reports whether an older version of ApiVersions may help after a broker has closed the connection. It returns false if
// the cluster has just answered the newest version, because the cause is then a restart or a limit of connections.
func (f *fallback) mayHelp() bool {
	if f == nil {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Since(f.answeredAt) > 2*versionsAge
}

// start opens a connection, requests the broker's versions, and logs in.
func (l *link) start(ctx context.Context, versions []int16) error {
	if err := l.redial(ctx); err != nil {
		return err
	}
	addr := l.addr
	switch err := l.requestVersions(ctx, versions); {
	case exchange.WasClosed(err) && len(versions) > 1 && l.fallback.mayHelp():
		l.addr = addr // ask the same broker
		return l.startWithOldest(ctx, versions)
	case err != nil:
		return err
	}
	return l.logIn(ctx)
}

// startWithOldest is like start, but tries the versions of ApiVersions from the oldest to the newest, on one connection. If the
// broker answers one version and then closes the connection at a newer one, the link falls back to the older version. Requiring
// that first answer keeps a broker's restart from being mistaken for a rejected version. A needless fallback would hide the
// cluster's features from kcoord.
func (l *link) startWithOldest(ctx context.Context, versions []int16) error {
	if err := l.redial(ctx); err != nil {
		return err
	}
	addr := l.addr
	resp, err := l.requestVersion(ctx, 0)
	if err != nil {
		return err
	}
	l.chooseVersions(resp)
	if err := l.logIn(ctx); err != nil { // a broker accepts only one ApiVersions request before the login
		return err
	}
	for i, version := range slices.Backward(versions[:len(versions)-1]) {
		switch _, err := l.requestVersion(ctx, version); {
		case exchange.WasClosed(err):
			older := versions[i+1:]
			l.addr = addr
			if err := l.start(ctx, older); err != nil {
				return err
			}
			l.fallback.limitTo(older)
			return nil
		case err != nil:
			return err
		}
	}
	return l.requestVersions(ctx, versions)
}

// requestVersions sends ApiVersions in each of the given versions until the broker supports one, and applies that response.
func (l *link) requestVersions(ctx context.Context, versions []int16) (err error) {
	var resp *kmsg.ApiVersionsResponse
	for _, version := range versions {
		if resp, err = l.requestVersion(ctx, version); err != nil {
			return err
		}
		l.fallback.answered(version)
		if resp.ErrorCode != kerr.UnsupportedVersion.Code {
			break
		}
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		l.moveOn()
		l.close()
		return fmt.Errorf("upstream: ApiVersions: %w", err)
	}
	for i, k := range resp.ApiKeys { // after a fallback to an older ApiVersions, cap the announced version: a service may announce one that it cannot handle
		if k.ApiKey == kmsg.ApiVersions.Int16() && len(versions) < len(allVersions) {
			resp.ApiKeys[i].MaxVersion = min(k.MaxVersion, versions[0])
		}
	}
	l.chooseVersions(resp)
	l.onVersions(resp)
	l.versions, l.versionsAt = resp, time.Now()
	return nil
}

// chooseVersions sets the versions of the link's own requests.
func (l *link) chooseVersions(resp *kmsg.ApiVersionsResponse) {
	l.metadataVersion = 4 // the first version that can request topics without creating them
	if last := cluster.MaxVersion(resp, kmsg.Metadata); last >= 0 {
		l.metadataVersion = min(last, 12)
	}
	l.saslVersion = min(cluster.MaxVersion(resp, kmsg.SASLAuthenticate), 1)
}

func (l *link) requestVersion(ctx context.Context, version int16) (*kmsg.ApiVersionsResponse, error) {
	req := ownSoftware.Request(version)
	if l.clientID != nil && *l.clientID == cluster.ClientID {
		nodekey.Add(req)
	}
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	return resp, l.exchange(ctx, req, resp)
}
