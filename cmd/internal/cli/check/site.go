package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/cli/placement"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
)

// Site describes the cluster that a sidecar belongs to. It tells kcoord place-topics which brokers can hold __consumer_offsets
// and __transaction_state.
type Site struct {
	c *checker
	s *survey
}

// OpenSite surveys the cluster with kcoord's account.
func OpenSite(ctx context.Context, sidecar config.Config) (*Site, error) {
	c := &checker{config: sidecar}
	for _, l := range sidecar.Listeners {
		if sidecar.TakesPort {
			c.leavesPortToBroker(ctx, l)
		}
	}
	if !c.connect(ctx) {
		return nil, c.problem()
	}
	for _, l := range sidecar.Listeners {
		c.listener(ctx, l)
	}
	site := &Site{c, c.survey(ctx)}
	if site.s == nil {
		c.add(Fail, "kcoord finds no broker that advertises this sidecar. Use the settings of one of the sidecars, and run kcoord check.")
	} else if c.allBrokersListed(site.s) && site.s.topicsErr != nil {
		c.add(Fail, "The topics cannot be listed: %s.", ShortError(site.s.topicsErr))
	}
	if slices.ContainsFunc(c.found, isFailure) {
		site.Close()
		return nil, c.problem()
	}
	c.found = nil
	return site, nil
}

// problem returns the first failure, or else the first warning.
func (c *checker) problem() error {
	for _, level := range []Level{Fail, Warn} {
		if i := slices.IndexFunc(c.found, func(f Finding) bool { return f.Level == level }); i >= 0 {
			return errors.New(c.found[i].Text)
		}
	}
	return nil
}

// Close closes the connections.
func (site *Site) Close() {
	site.c.conn.Close()
	site.c.client.Close()
}

// Client returns a client for the whole cluster.
func (site *Site) Client() kmsg.Requestor { return site.c.client }

// Address returns the address at which clients reach the listener that kcoord's own account uses.
func (site *Site) Address() string {
	if l, isShared := account.SharedListener(site.c.config); isShared {
		return advertisedBy(l)
	}
	return site.c.conn.Addr
}

// UseAccount makes Client log in with the given account instead of kcoord's account. The new client bootstraps from the address
// of conn.
func (site *Site) UseAccount(conn *upstream.Conn, a upstream.Account) error {
	if clusterOf(conn) != clusterOf(site.c.conn) {
		return fmt.Errorf("%s belongs to another cluster than the sidecar: correct --bootstrap-server", conn.Addr)
	}
	client, err := kgo.NewClient(a.ClientOptions(conn.Addr, a.Dial)...)
	if err != nil {
		return err
	}
	site.c.client.Close()
	site.c.client = client
	return nil
}

// WithSidecars returns the placement goal that puts __consumer_offsets and __transaction_state on the brokers that have a sidecar.
// It fails unless these sidecars are ready.
func (site *Site) WithSidecars(ctx context.Context) (placement.Goal, error) {
	c, s := site.c, site.s
	if !s.brokers.any(isDataBroker) {
		return placement.Goal{}, errors.New("all brokers that respond have a sidecar: this command is only for clusters in which some have none")
	}
	if err := c.checkSidecars(ctx, s); err != nil {
		return placement.Goal{}, fmt.Errorf("the sidecars are not ready (see kcoord check): %w", err)
	}
	g := site.goal(s.brokers.where(hasSidecar))
	g.Settings = s.own.settings
	if c.obeysCordons() { // a broker that already has other topics is meant to get more
		small := s.brokers.where(hasSidecar).where(func(b *broker) bool { return isCordoned(b) || !hasUserPartitions(b) })
		g.Cordon, g.Cordoned = small.ids(), small.where(isCordoned).ids()
	}
	return g, nil
}

// WithoutSidecars returns the placement goal that puts __consumer_offsets and __transaction_state on the brokers that have neither
// a sidecar nor a cordon. The argument status comes from the running sidecar.
func (site *Site) WithoutSidecars(status *adminpb.DescribeStatusResponse) (placement.Goal, error) {
	others := site.s.brokers.except(hasSidecar)
	targets, absent := others.where(isDataBroker).except(isCordoned), others.except(isDataBroker).where(hasUserPartitions)
	switch groups, txns := leavesNewNames(site.c.config, status); {
	case !groups || !txns:
		return placement.Goal{}, errors.New("new names may still go to kcoord, and would get two coordinators: run kcoord groups give-back '.*' and kcoord txns give-back '.*'")
	case absent != nil:
		return placement.Goal{}, fmt.Errorf("some brokers (%s) are down or do not respond, so they would get no replicas: start them", absent)
	case targets == nil:
		return placement.Goal{}, errors.New("all running brokers have a sidecar or a cordon: start a broker without a sidecar, or lift its cordon")
	}
	return site.goal(targets), nil
}

func (site *Site) goal(targets brokers) placement.Goal {
	g := placement.Goal{Brokers: targets.ids(), Racks: map[int32]string{}}
	for _, b := range site.c.conn.Metadata.Brokers {
		if b.Rack != nil {
			g.Racks[b.NodeID] = *b.Rack
		}
	}
	return g
}
