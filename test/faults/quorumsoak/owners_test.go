//go:build kafka

package quorumsoak

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

type owner string

const (
	kcoord owner = "kcoord"
	broker owner = "broker"
)

// verb returns the command that moves a name to this owner.
func (o owner) verb() string {
	if o == kcoord {
		return "take"
	}
	return "give-back"
}

// owners has the owner of each group and transactional id that exists.
type owners map[string]owner

func (all owners) count(o owner) (n int) {
	for _, found := range all {
		if found == o {
			n++
		}
	}
	return n
}

// hasIDs reports whether an owner has the transactional ids of all workers.
func (all owners) hasIDs(o owner) bool {
	for i := range workerCount {
		if all[fmt.Sprint(workerPrefix, i)] != o {
			return false
		}
	}
	return true
}

// withAdmin calls the admin API of the first voter, which forwards to the leader.
func (o *operations) withAdmin(call func(*grpc.ClientConn) error) error {
	conn, err := grpc.NewClient(o.voters.Nodes[0].Settings["admin"], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	return call(conn)
}

// listOwners returns kcoord's view. It fails if a name is not at rest.
func (o *operations) listOwners() (owners, error) {
	var groups *adminpb.ListGroupsResponse
	var txns *adminpb.ListTransactionsResponse
	err := o.withAdmin(func(conn *grpc.ClientConn) (err error) {
		if groups, err = adminpb.NewGroupsClient(conn).ListGroups(o.t.Context(), &adminpb.ListGroupsRequest{Broker: true}); err == nil {
			txns, err = adminpb.NewTransactionsClient(conn).ListTransactions(o.t.Context(), &adminpb.ListTransactionsRequest{Broker: true})
		}
		return err
	})
	if unknown := cmp.Or(groups.GetBrokerUnknown(), txns.GetBrokerUnknown()); unknown != "" {
		return nil, errors.New(unknown)
	}
	all := owners{}
	add := func(name, listed string, isPending bool, line fmt.Stringer) {
		if isPending {
			err = errors.Join(err, fmt.Errorf("%s is not at rest: %s", name, line))
		}
		all[name] = owner(listed)
	}
	for _, g := range slices.Concat(groups.GetGroups(), groups.GetBrokerGroups()) {
		add(g.GetGroup(), g.GetOwner(), g.GetMovingTo()+g.GetBypass() != "", g)
	}
	for _, id := range slices.Concat(txns.GetTransactions(), txns.GetBrokerTransactions()) {
		add(id.GetTransactionalId(), id.GetOwner(), id.GetMovingTo()+id.GetWaitingFor() != "" || id.GetNeedsKcoord(), id)
	}
	return all, err
}

// awaitOwners waits until all moves have ended.
func (o *operations) awaitOwners() (all owners) {
	rig.Retry(o.t, "the end of all moves", func() (err error) {
		all, err = o.listOwners()
		return err
	})
	return all
}

var mirrorAge = regexp.MustCompile(`(?m)^kcoord_mirror_age_seconds (.*)$`)

// maxMirrorAge is the age from which a change counts as stuck.
const maxMirrorAge = 10 * time.Second

// checkOwners fails while something is pending, or while the brokers serve a name of kcoord.
func (o *operations) checkOwners() error {
	all, err := o.listOwners()
	if err != nil {
		return err
	}
	var groups, ids []string
	for name, found := range all {
		if found == kcoord && strings.HasPrefix(name, workerPrefix) {
			ids = append(ids, name)
		} else if found == kcoord {
			groups = append(groups, name)
		}
	}
	return errors.Join(o.checkNoMembers(groups), o.checkNoTransactions(ids), o.checkMirrorAge(maxMirrorAge))
}

func (o *operations) checkNoMembers(groups []string) error {
	if len(groups) == 0 {
		return nil
	}
	listed, err := kadm.NewClient(o.direct).ListGroups(o.t.Context())
	for _, group := range groups {
		if g, isListed := listed[group]; isListed && g.State != "Empty" {
			err = errors.Join(err, fmt.Errorf("group %s belongs to kcoord, but is %s at the broker", group, g.State))
		}
	}
	return err
}

func (o *operations) checkNoTransactions(ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	described, err := kadm.NewClient(o.direct).DescribeTransactions(o.t.Context(), ids...)
	for id, d := range described {
		if d.State == "Ongoing" {
			err = errors.Join(err, fmt.Errorf("%s belongs to kcoord, but has a transaction at the broker", id))
		} else if !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
			err = errors.Join(err, d.Err)
		}
	}
	return err
}

func (s *soak) checkMirrorAge(maxAge time.Duration) error {
	metrics, err := s.voters.Leader().Metrics()
	found := mirrorAge.FindStringSubmatch(metrics)
	if found == nil {
		return errors.Join(err, errors.New("the leader shows no age of the mirror"))
	}
	age, err := strconv.ParseFloat(found[1], 64)
	if age > maxAge.Seconds() {
		return fmt.Errorf("the mirror is %v seconds behind", age)
	}
	return err
}

// hangingCommands returns the commands that `kcoord txns find-hanging` prints.
func (o *operations) hangingCommands() (commands []string) {
	rig.Retry(o.t, "a search for hanging transactions", func() error {
		return o.withAdmin(func(conn *grpc.ClientConn) error {
			resp, err := adminpb.NewTransactionsClient(conn).FindHanging(o.t.Context(), &adminpb.FindHangingRequest{})
			if len(resp.GetNotAsked()) > 0 {
				return fmt.Errorf("not searched: %q", resp.GetNotAsked())
			}
			for _, h := range resp.GetHanging() {
				command := h.GetAbort()
				if command == "" { // the backup has a commit, but the workers have gone on since then
					command = fmt.Sprintf("kcoord txns abort --topic %s --partition %d --producer-id %d --producer-epoch %d --yes",
						h.GetTopic(), h.GetPartition(), h.GetProducerId(), h.GetProducerEpoch())
				}
				commands = append(commands, command)
			}
			return err
		})
	})
	return commands
}
