package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/internal/recordbin"
)

// The owners of groups and transactional ids, as the API names them.
const (
	OwnerKcoord = "kcoord"
	OwnerBroker = "broker"
)

// AtBroker returns the message for a call about a group or transactional id that the broker owns.
func AtBroker(id string, isTxn bool) string {
	noun := "group"
	if isTxn {
		noun = "transactional id"
	}
	return fmt.Sprintf("the broker owns %s %q: use Kafka's tools on it, or first run `%s`", noun, id, audit.Move{IsTxn: isTxn}.Command(id))
}

// atBrokerError has the code NOT_FOUND, which releases without owners gave for the broker's names.
type atBrokerError struct {
	id         string
	isTxn      bool
	isWaiting  bool // for its take
	cannotMove bool // kcoord only watches
}

func (e atBrokerError) Error() string {
	switch {
	case e.cannotMove && e.isTxn:
		return fmt.Sprintf("the broker owns transactional id %q: use Kafka's tool kafka-transactions on it", e.id)
	case e.cannotMove:
		return fmt.Sprintf("the broker owns group %q: use Kafka's tool kafka-consumer-groups on it", e.id)
	case e.isWaiting:
		return fmt.Sprintf("the broker still owns transactional id %q, which waits to move to kcoord: use Kafka's tools on it until it has moved", e.id)
	}
	return AtBroker(e.id, e.isTxn)
}

func (e atBrokerError) GRPCStatus() *status.Status { return status.New(codes.NotFound, e.Error()) }

func isAtBroker(err error) bool { return errors.As(err, &atBrokerError{}) }

// hiddenError means that kcoord does not have a name, and may not ask whether the broker has it.
type hiddenError struct{ id string }

func (e hiddenError) Error() string {
	return fmt.Sprintf("kcoord does not have %q, and cannot tell whether the broker has it: %v", e.id, ownership.ErrHidden)
}
func (e hiddenError) GRPCStatus() *status.Status { return status.New(codes.NotFound, e.Error()) }

func isHidden(err error) bool { return errors.As(err, &hiddenError{}) }

// nameOwnerError replaces coordinator.ErrAtBroker and ownership.ErrHidden with an error that has the name.
func nameOwnerError(err error, req interface{ Entity() (string, bool) }, isTxn bool) error {
	switch id, _ := req.Entity(); {
	case errors.Is(err, coordinator.ErrAtBroker):
		return atBrokerError{id: id, isTxn: isTxn}
	case errors.Is(err, ownership.ErrHidden):
		return hiddenError{id}
	}
	return err
}

// owners returns the current Node. If it is nil, kcoord owns all names, and listings name no owner.
type owners func() *coordinator.Node

// brokers returns the client for the brokers' own coordinators, or nil if they cannot own names.
func (o owners) brokers() cluster.Brokers {
	if o == nil || o().CheckOwners() != nil {
		return nil
	}
	return o().Cluster()
}

// awaitMirror copies a changed group to the broker. It returns why that failed, or "".
func (o owners) awaitMirror(ctx context.Context, group string) (problem string) {
	if o == nil {
		return ""
	}
	if err := o().AwaitMirror(ctx, group); err != nil {
		return err.Error()
	}
	return ""
}

// moving returns the targets of the running moves, by name.
func (o owners) moving(kind entity.Kind) map[string]string {
	targets := map[string]string{}
	for _, m := range o().Moves() {
		if m.Kind == kind {
			targets[m.ID] = m.To.String()
		}
	}
	return targets
}

// keepBrokers returns those of the broker's listed names that match a pattern and are not kcoord's. The broker also has
// the mirror's copies, and the transactional ids that kcoord has taken. The function isOwn knows some of kcoord's names.
// The result otherOwn has kcoord's other names in the list, such as deleted groups whose copy is left.
func keepBrokers[T any](ctx context.Context, o owners, kind entity.Kind, listed []T, id func(T) string, pattern *regexp.Regexp, isOwn func(string) bool) (kept []T, otherOwn []string, err error) {
	const perCall = 2000 // each call has a time limit
	listed = slices.DeleteFunc(listed, func(l T) bool { return isOwn(id(l)) || pattern != nil && !pattern.MatchString(id(l)) })
	slices.SortFunc(listed, func(a, b T) int { return cmp.Compare(id(a), id(b)) })
	moving := o.moving(kind)
	for part := range slices.Chunk(listed, perCall) {
		questions := make([]ownership.Question, len(part))
		for i, l := range part {
			questions[i] = ownership.Question{Name: entity.Name{Kind: kind, ID: id(l)}, IsListed: true, NoWait: true}
		}
		for i, a := range o().Owners(ctx, questions) {
			switch {
			case a.Owner == ownership.Broker, a.Owner == ownership.Nobody && moving[id(part[i])] != "":
				kept = append(kept, part[i])
			case a.Owner == ownership.Nobody:
				err = fmt.Errorf("the owner of %s %q is not known yet", kind, id(part[i]))
			default:
				otherOwn = append(otherOwn, validText(id(part[i])))
			}
		}
	}
	return kept, otherOwn, err
}

// addOwners sets the owner, the move and the mirror's state of kcoord's groups.
func (o owners) addOwners(resp *adminpb.ListGroupsResponse) {
	if o == nil {
		return
	}
	resp.MirrorOff = o.brokers() == nil || !o().MirrorStats().Enabled
	moving := o.moving(entity.Group)
	for _, g := range resp.Groups {
		g.Owner, g.MovingTo = OwnerKcoord, moving[g.Group]
		if !resp.MirrorOff {
			s := o().MirrorStatus(g.Group)
			g.Bypass, g.MirrorProblem = s.Bypass, validText(s.Problem)
		}
	}
}

// addTxnOwners sets the owner and the move of kcoord's transactional ids.
func (o owners) addTxnOwners(listed []*adminpb.ListedTransaction) {
	if o == nil {
		return
	}
	moving := o.moving(entity.Txn)
	for _, x := range listed {
		x.Owner, x.MovingTo = OwnerKcoord, moving[x.TransactionalId]
	}
}

// addBrokerGroups lists the broker's groups. If the request asks for lag, it returns the offsets of those that the
// watcher does not know.
func (o owners) addBrokerGroups(ctx context.Context, req *adminpb.ListGroupsRequest, pattern *regexp.Regexp, resp *adminpb.ListGroupsResponse) map[string][]*adminpb.PartitionOffset {
	b := o.brokers()
	if b == nil || !req.GetBroker() {
		return nil
	}
	listCtx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	all, listErr := cluster.ListGroups(listCtx, b)
	if listErr = brokerError(listErr); listErr == nil && req.GetLag() { // a move needs rights only on its own groups
		listErr = o.checkNoHiddenGroups(listCtx, b, all, pattern)
	}
	all = slices.DeleteFunc(all, func(g *cluster.Group) bool {
		return !isSelected(req.GetStates(), g.GroupState) || !isSelected(req.GetTypes(), g.GroupType)
	})
	ctx, cancel = context.WithTimeout(ctx, 3*brokerTimeout)
	defer cancel()
	moving, offsets := o.moving(entity.Group), map[string][]*adminpb.PartitionOffset{}
	add := func(g *cluster.Group, members int) {
		l := &adminpb.ListedGroup{
			Group: validText(g.Group), State: g.GroupState, Type: g.GroupType, ProtocolType: validText(g.ProtocolType), Owner: OwnerBroker, MovingTo: moving[g.Group],
		}
		resp.BrokerGroups = append(resp.BrokerGroups, l)
		if req.GetLag() {
			l.Members = int32(members)
		}
	}
	// Moves list without the lag, and need the exact owners. The watcher may not know yet that kcoord has taken and deleted a group.
	if n := o(); req.GetLag() && isWatching(n) && n.Watcher().Status().Problem == nil {
		all = slices.DeleteFunc(all, func(g *cluster.Group) bool {
			if pattern != nil && !pattern.MatchString(g.Group) {
				return true
			}
			found, isWatched := n.Watcher().Find(g.Group)
			if isWatched && !n.HasGroup(g.Group) {
				add(g, found.Members)
			}
			return isWatched
		})
	}
	all, deleted, err := keepBrokers(ctx, o, entity.Group, all, func(g *cluster.Group) string { return g.Group }, pattern, o().HasGroup)
	resp.DeletedGroups = slices.DeleteFunc(deleted, o().HasGroup) // a take may have ended since
	if req.GetLag() {
		err = cmp.Or(err, brokerError(cluster.AddMembers(ctx, b, all)), brokerError(cluster.AddOffsets(ctx, b, all)))
	}
	resp.BrokerUnknown = errorText(cmp.Or(listErr, err))
	for _, g := range all {
		add(g, len(g.Members))
		offsets[validText(g.Group)] = brokerOffsetsToRead(g)
	}
	// Two brokers can list a group while its coordinator moves, and the page of kcoord's groups has one that was given back since.
	slices.SortFunc(resp.BrokerGroups, compareGroups)
	resp.BrokerGroups = slices.CompactFunc(resp.BrokerGroups, func(a, b *adminpb.ListedGroup) bool { return a.Group == b.Group })
	resp.Groups = slices.DeleteFunc(resp.Groups, func(l *adminpb.ListedGroup) bool {
		_, isGivenBack := slices.BinarySearchFunc(resp.BrokerGroups, l, compareGroups)
		return isGivenBack
	})
	return offsets
}

func compareGroups(a, b *adminpb.ListedGroup) int { return strings.Compare(a.Group, b.Group) }

func isSelected(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(f string) bool { return strings.EqualFold(strings.TrimSpace(f), value) })
}

// brokerTxns lists the broker's transactional ids. The argument own has some of kcoord's.
func (o owners) brokerTxns(ctx context.Context, req *adminpb.ListTransactionsRequest, pattern *regexp.Regexp, own []*adminpb.ListedTransaction) (found []*adminpb.ListedTransaction, _ error) {
	b := o.brokers()
	if b == nil {
		return nil, nil
	}
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters, list.ProducerIDFilters = transactionStates(req.GetStates()), req.GetProducerIds()
	if req.LongerThanMs != nil {
		list.DurationFilterMillis = max(req.GetLongerThanMs(), 0)
	}
	listCtx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	all, listErr := cluster.ListTransactions(listCtx, b, list)
	if listErr = brokerError(listErr); listErr == nil && !hasProducers(all, req.GetProducerIds()) {
		listErr = checkNoHiddenTxns(listCtx, b)
	}
	if req.LongerThanMs != nil { // the broker also lists ended transactions that began long ago
		all = slices.DeleteFunc(all, func(t kmsg.ListTransactionsResponseTransactionState) bool { return !isOpen(t.TransactionState) })
	}
	isOwn := map[string]bool{}
	for _, t := range own {
		isOwn[t.TransactionalId] = true
	}
	all, _, err := keepBrokers(ctx, o, entity.Txn, all, func(t kmsg.ListTransactionsResponseTransactionState) string { return t.TransactionalID }, pattern,
		func(id string) bool { return isOwn[id] })
	moving := o.moving(entity.Txn)
	for _, t := range all {
		found = append(found, &adminpb.ListedTransaction{
			TransactionalId: validText(t.TransactionalID), State: t.TransactionState, ProducerId: t.ProducerID, Owner: OwnerBroker, MovingTo: moving[t.TransactionalID],
		})
	}
	if errors.Is(listErr, errHiddenTxns) { // commands only warn of that, so it must not hide a failure
		return found, cmp.Or(err, listErr)
	}
	return found, cmp.Or(listErr, err)
}

// hasProducers reports whether a filter names producers, and a list has all of them.
func hasProducers(listed []kmsg.ListTransactionsResponseTransactionState, filter []int64) bool {
	isListed := map[int64]bool{}
	for _, t := range listed {
		isListed[t.ProducerID] = true
	}
	return len(filter) > 0 && !slices.ContainsFunc(filter, func(id int64) bool { return !isListed[id] })
}

// checkImport returns an error unless changes may take a group from the broker. They must not leave offsets behind,
// because consumers would skip records there. Members that pass through kcoord need a move.
func (o owners) checkImport(ctx context.Context, id string, changes []group.OffsetChange) error {
	b := o.brokers()
	if b == nil {
		return atBrokerError{id: id}
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	g, err := cluster.FindGroup(ctx, b, id)
	if err != nil {
		return status.Error(codes.Unavailable, brokerError(err).Error())
	}
	s, err := o().Inspect(ctx, entity.Name{Kind: entity.Group, ID: id})
	if err != nil {
		return coordinatorStatus(err)
	}
	isSet := map[entity.TopicPartition]bool{}
	for _, c := range changes {
		isSet[entity.PartitionOf(c.Topic, c.Partition)] = c.New >= 0
	}
	offsets := brokerOffsets(g)
	missing := slices.IndexFunc(offsets, func(p *adminpb.PartitionOffset) bool { return !isSet[entity.PartitionOf(p.Topic, p.Partition)] })
	switch take := (audit.Move{}).Command(id); {
	case g.GroupType == "streams", g.GroupType == "share":
		return status.Errorf(codes.FailedPrecondition, "group %q is a %s group, which stays with the broker: use Kafka's tools on it", id, g.GroupType)
	case s.Move != nil:
		return status.Errorf(codes.FailedPrecondition, "group %q is being moved: wait until kcoord groups list shows its new owner", id)
	case slices.ContainsFunc(g.Members, func(m string) bool { return !s.Askers[m].IsZero() }):
		return status.Errorf(codes.FailedPrecondition, "group %q has members that pass through kcoord to the broker: stop them, or run `%s`", id, take)
	case missing >= 0:
		return status.Errorf(codes.FailedPrecondition, "the broker owns group %q, and the plan lacks its offset of %s-%d: first run `%s`",
			id, offsets[missing].Topic, offsets[missing].Partition, take)
	}
	return nil
}

// validText makes a text fit for protobuf, which only accepts UTF-8.
func validText(s string) string { return recordbin.JavaString([]byte(s)) }

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return validText(err.Error())
}
