package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	waitInterval = time.Second
	// steadyRounds is how often in a row all must be well. A dead voter counts as silent only after five seconds, and a
	// broker looks well for a moment after it is told to stop.
	steadyRounds = 6
)

// WaitCommand is kcoord wait.
type WaitCommand struct {
	cli.AdminFlags `set:"only_output=table"`
	Timeout        time.Duration `placeholder:"DURATION" default:"10m" help:"Give up after this time, and exit with 1. Default: ${default}."`
}

// Help returns the details for --help.
func (*WaitCommand) Help() string {
	return "Run it on the machine that you have restarted. It waits until that kcoord serves and reaches its broker, the quorum has a leader, " +
		"all voters are up to date, and all replicas of Kafka's partitions are in sync. It sees only the topics that kcoord's account may describe. " +
		"Unlike kcoord status, it ignores the problems of groups."
}

// Run prints each new reason to wait on stderr.
func (c *WaitCommand) Run(ctx context.Context) error {
	if c.Timeout <= 0 {
		return usererror.Errorf("--timeout %s: use a time above 0, such as 10m", c.Timeout)
	}
	w := &waiter{flags: &c.AdminFlags, connect: c.CallAPI, progress: os.Stderr}
	if err := w.run(ctx, c.Timeout); err != nil {
		return err
	}
	text := "Ready: all replicas are in sync, and all voters are up to date."
	if w.isAlone {
		text = "Ready: all replicas are in sync."
	}
	return c.PrintNote(text)
}

// waiter is one run of kcoord wait.
type waiter struct {
	flags *cli.AdminFlags
	// connect opens a new connection for each round, because gRPC would wait longer after each refused one.
	connect  func(context.Context, func(context.Context, cli.API) error) error
	progress io.Writer

	isAlone   bool
	committed int64 // the quorum's high watermark in the previous round
}

func (w *waiter) run(ctx context.Context, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var latest string
	for steady := 0; limited.Err() == nil; _ = wait.Sleep(limited, waitInterval) {
		reason, err := w.round(limited)
		switch {
		case limited.Err() != nil:
		case err != nil:
			return err
		case reason == "":
			if steady++; steady == steadyRounds {
				return nil
			}
		default:
			if reason != latest {
				_, _ = fmt.Fprintf(w.progress, "Waiting: %s.\n", table.Plain(reason))
			}
			steady, latest = 0, reason
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	latest = cmp.Or(latest, "kcoord has not answered often enough")
	return fmt.Errorf("not ready after %s (%s): do not restart the next machine, and see kcoord status", timeout, latest)
}

// round returns a reason to wait, or "". An error means that waiting does not help.
func (w *waiter) round(ctx context.Context) (reason string, err error) {
	err = w.connect(ctx, func(ctx context.Context, api cli.API) (err error) {
		reason, err = w.ask(ctx, api)
		switch s := grpcstatus.Convert(err); {
		case s.Code() == codes.DeadlineExceeded, s.Code() == codes.Unavailable && strings.Contains(s.Message(), "Error while dialing"):
			reason, err = fmt.Sprintf("kcoord on %s does not respond", w.flags.Admin), nil
		case s.Code() == codes.Unavailable:
			reason, err = w.flags.ConvertError(err).Error(), nil
		}
		return err
	})
	return reason, err
}

func (w *waiter) ask(ctx context.Context, api cli.API) (reason string, err error) {
	node, err := api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{Condition: true})
	if err != nil {
		return "", err
	}
	c := node.GetCondition()
	if reason := cmp.Or(c.GetBrokersUnknown(), c.GetProblem()); reason != "" {
		return reason, nil
	}
	if w.isAlone = c == nil || c.NodeId == nil; !w.isAlone {
		quorum, err := api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
		if err != nil {
			return "", err
		}
		if reason := w.checkQuorum(quorum); reason != "" {
			return reason, nil
		}
	}
	switch node, err = api.DescribeNode(ctx, &adminpb.DescribeNodeRequest{Replicas: true}); {
	case err != nil:
		return "", err
	case node.GetReplicas() == nil:
		return "", errors.New("this server cannot tell whether the replicas are in sync: that needs kcoord 0.7.0 or later")
	case len(node.GetReplicas().GetBrokersOutOfSync()) > 0:
		return "these brokers have replicas that are not in sync: " + cli.FormatRanges(node.GetReplicas().GetBrokersOutOfSync()), nil
	}
	return "", nil
}

// checkQuorum compares the voters with the previous round, because a follower of a busy leader always lacks a few entries.
func (w *waiter) checkQuorum(quorum *adminpb.DescribeQuorumResponse) (reason string) {
	if quorum.GetLeaderId() < 0 {
		return "the quorum has no leader"
	}
	committed := w.committed
	w.committed = quorum.GetHighWatermark()
	for _, v := range quorum.GetVoters() {
		switch {
		case v.GetNodeId() == quorum.GetLeaderId():
		case v.GetSilentMs() < 0 || health.IsSilent(quorum, v):
			return fmt.Sprintf("node %d does not respond to the leader", v.GetNodeId())
		case v.GetLogEnd() < committed:
			return fmt.Sprintf("node %d has not caught up with the leader", v.GetNodeId())
		}
	}
	return ""
}
