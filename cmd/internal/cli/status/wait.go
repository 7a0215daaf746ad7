package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	waitInterval = time.Second
	// steadyRounds is the number of consecutive rounds that must have the same result. One round is not enough: a dead voter
	// counts as silent only after five seconds, and a broker still looks healthy just after its shutdown has begun.
	steadyRounds = 6
	// minTimeout is the lowest allowed --timeout. It leaves time for steadyRounds rounds.
	minTimeout = 10 * time.Second
)

// WaitCommand is kcoord wait.
type WaitCommand struct {
	cli.AdminFlags `set:"only_output=table"`
	Timeout        time.Duration `placeholder:"DURATION" default:"10m" help:"Give up after this time, and exit with 1. Default: ${default}."`
	AllowOutage    []string      `sep:"none" placeholder:"REGEXP" help:"Exit with 0 even if the next restart may stop the topics that match this regular expression (RE2) completely. May be repeated."`
}

// Help returns the details for --help.
func (*WaitCommand) Help() string {
	return "Point it at the kcoord that you have restarted. It waits until that kcoord serves without a warning such as a full disk or an unreadable key store, " +
		"each port that it has taken completes a TLS handshake, the addresses for clients that have worked before work again, all voters are up to date, no observer is gone, the brokers answer, and all their replicas are in sync. " +
		"It says Ready only if the next restart stops no partition. Otherwise it names the partitions that have no replica to spare, " +
		"and exits with 3 if one of them has several replicas. " +
		"It sees only the topics that kcoord's account may describe, and does not ask Kafka's controllers. " +
		"It ignores the problems of groups. It names the brokers that need a sidecar and lack one. It fails if this sidecar's broker has taken its port back while kcoord coordinates."
}

// Run prints each new reason to wait on stderr.
func (c *WaitCommand) Run(ctx context.Context) error {
	if c.Timeout < minTimeout {
		return usererror.Errorf("--timeout %s is too short to see that all stays well: use at least %s", c.Timeout, minTimeout)
	}
	allowed, err := cli.NewSelector(c.AllowOutage)
	if err != nil {
		return err
	}
	w := &waiter{flags: &c.AdminFlags, connect: c.CallAPI, progress: os.Stderr}
	if err := w.run(ctx, c.Timeout); err != nil {
		return err
	}
	text, refusal := w.verdict(allowed)
	return cmp.Or(c.PrintNote(text+w.rollOutNotes()), refusal)
}

// rollOutNotes returns a line for each step of the roll-out that is still to come. Each begins with a line break.
func (w *waiter) rollOutNotes() (text string) {
	ports := w.condition.GetPortsAtBroker()
	if port := w.condition.GetReplicationPortAtBroker(); port != "" {
		ports = append(slices.Clone(ports), port)
	}
	if len(ports) > 0 {
		text += "\nThe broker still has the port " + table.Plain(strings.Join(ports, " and ")) + ". kcoord takes it when the broker listens on loopback."
	}
	for _, missing := range health.MissingSidecars(w.condition) {
		text += "\n" + missing + "."
	}
	return text
}

// waiter is one run of kcoord wait.
type waiter struct {
	flags *cli.AdminFlags
	// connect opens a new gRPC client for each round. A reused client would back off longer after each refused connection.
	connect  func(context.Context, func(context.Context, cli.API) error) error
	progress io.Writer

	// These fields hold the values from the latest round.
	partitions, voters int
	committed          int64 // the quorum's high watermark
	risks              *adminpb.RestartRisks
	condition          *adminpb.NodeCondition
}

func (w *waiter) run(ctx context.Context, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var latest string
	for repeats := 0; limited.Err() == nil; _ = wait.Sleep(limited, waitInterval) {
		obstacle, err := w.round(limited)
		if limited.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		if text := textOf(obstacle); text != latest {
			latest, repeats = text, 0
			if obstacle != nil {
				_, _ = fmt.Fprintf(w.progress, "Waiting: %s.\n", cli.Advice(text))
			}
		}
		// End the wait only after the same result in steadyRounds rounds. That also applies to a user error, such as a wrong
		// flag, because a server that is stopping can briefly cause the same error.
		if repeats++; repeats == steadyRounds && (obstacle == nil || usererror.Is(obstacle)) {
			return obstacle
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	latest = cmp.Or(latest, "all has been well only for a moment")
	return fmt.Errorf("not ready after %s (%s): do not restart the next machine, and see kcoord status", timeout, latest)
}

func textOf(obstacle error) string {
	if obstacle == nil {
		return ""
	}
	return usererror.OneLine(obstacle)
}

// round returns a reason to wait, or nil. An error means that waiting does not help.
func (w *waiter) round(ctx context.Context) (obstacle, err error) {
	err = w.connect(ctx, func(ctx context.Context, api cli.API) error {
		reason, err := w.ask(ctx, api)
		switch s := grpcstatus.Convert(err); {
		case s.Code() == codes.DeadlineExceeded, s.Code() == codes.Unavailable && strings.Contains(s.Message(), "Error while dialing"):
			obstacle = fmt.Errorf("no kcoord responds on %s", w.flags.Admin)
		case usererror.Is(err): // ends the wait only if it repeats in the next rounds, because a broker that has just restarted can cause it too
			obstacle = err
		case s.Code() == codes.Unavailable:
			obstacle = w.flags.ConvertError(err)
		case err != nil:
			return err
		case reason != "":
			obstacle = errors.New(reason)
		}
		return nil
	})
	return obstacle, err
}

func (w *waiter) ask(ctx context.Context, api cli.API) (reason string, err error) {
	node, err := api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{Condition: true})
	if err != nil {
		return "", err
	}
	c := node.GetCondition()
	w.condition = c
	if mistake := c.GetMistake(); mistake != "" {
		return "", usererror.Errorf("%s", table.Plain(mistake))
	}
	if reason := cmp.Or(c.GetBrokersUnknown(), c.GetProblem(), c.GetPathUnknown()); reason != "" {
		return reason, nil
	}
	if failed := c.GetFailedChecks(); len(failed) > 0 {
		return table.Plain(failed[0].GetText()), nil
	}
	for _, f := range c.GetPathFaults() {
		if !f.GetBypass() { // a bypass (an address that leads directly to a broker) lasts until the last broker has restarted, so do not wait for it
			return strings.Replace(f.GetText(), "Clients", "clients", 1), nil
		}
	}
	if c != nil && c.NodeId != nil {
		quorum, err := api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
		if err != nil {
			return "", err
		}
		if reason := w.checkQuorum(quorum); reason != "" {
			return reason, nil
		}
	}
	if err := w.checkOwnsNothing(ctx, api); err != nil {
		return "", err
	}
	if node, err = api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{Replicas: true}); err != nil {
		return "", err
	}
	r := node.GetReplicas()
	w.partitions, w.risks = int(r.GetPartitions()), r.GetRestartRisks()
	switch {
	case len(r.GetBrokersOutOfSync()) > 0:
		return "these brokers have replicas that are not in sync: " + cli.FormatRanges(r.GetBrokersOutOfSync()), nil
	case len(r.GetSilentBrokers()) > 0:
		return fmt.Sprintf("these brokers do not answer at their advertised addresses: %s (broker %d: %s)",
			cli.FormatRanges(r.GetSilentBrokers()), r.GetSilentBrokers()[0], r.GetSilentReason()), nil
	case w.risks == nil:
		return "", errors.New("this server cannot tell whether the next restart stops a partition: upgrade it, and restart it")
	}
	return "", nil
}

// checkOwnsNothing fails if clients connect directly to the broker, although kcoord still coordinates groups or transactional
// ids. That happens if the broker has moved back from loopback too early, and so has its client port again. The error
// stops the rolling restart, which would send kcoord's clients to the brokers' own coordinators.
func (w *waiter) checkOwnsNothing(ctx context.Context, api cli.API) error {
	ports := w.condition.GetPortsAtBroker()
	if len(ports) == 0 {
		return nil
	}
	refusal := usererror.Errorf("the broker has the port %s, so clients bypass kcoord, although it still owns groups or transactional ids: "+
		"run kcoord init and restart the broker, or give back all groups and transactional ids", table.Plain(ports[0]))
	groups, err := api.ListGroups(ctx, &adminpb.ListGroupsRequest{Paged: true})
	if len(groups.GetGroups()) > 0 || groups.GetNextPage() != 0 {
		return refusal
	} else if err != nil {
		return err
	}
	ids, err := api.ListTransactions(ctx, &adminpb.ListTransactionsRequest{})
	if slices.ContainsFunc(ids.GetTransactions(), func(id *adminpb.ListedTransaction) bool { return id.GetOwner() != "broker" }) {
		return refusal
	}
	return err
}

// checkQuorum returns a reason to wait for the quorum, or "". The waiter calls it in each round of polling. A voter counts as
// caught up if it has the entries that were committed at the previous call. Requiring the latest entries would be too strict,
// because a follower of a busy leader always lacks a few.
func (w *waiter) checkQuorum(quorum *adminpb.DescribeQuorumResponse) (reason string) {
	if quorum.GetLeaderId() < 0 {
		return "the quorum has no leader"
	}
	committed := w.committed
	w.committed, w.voters = quorum.GetHighWatermark(), len(quorum.GetVoters())
	for _, v := range quorum.GetVoters() {
		switch {
		case v.GetNodeId() == quorum.GetLeaderId():
		case v.GetSilentMs() < 0 || health.IsSilent(quorum, v):
			return "node " + health.Silence(v)
		case v.GetLogEnd() < committed:
			return fmt.Sprintf("node %d has not caught up with the leader", v.GetNodeId())
		}
	}
	for _, o := range quorum.GetObservers() {
		if health.IsSilent(quorum, o) {
			return "node " + health.SilentObserver(o)
		}
	}
	return ""
}
