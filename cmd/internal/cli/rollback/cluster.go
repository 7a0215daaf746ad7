package rollback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/rollback"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/features"
)

// readCluster replays one replica of each partition of a running cluster.
func readCluster(ctx context.Context, s *rollback.Survey, addresses, commandConfig string) error {
	brokers, err := cli.ReadBrokers(addresses, commandConfig)
	if err != nil {
		return err
	}
	conn, err := brokers.Connect(ctx)
	if err != nil {
		return err
	}
	conn.Close()
	address, account := conn.Addr, brokers.Account
	s.CommandConfig = commandConfig
	switch instance, err := account.InstanceAt(ctx, address); {
	case err != nil:
		return fmt.Errorf("%s: %w: try again", address, err)
	case instance == "":
		s.Bootstrap = address
		s.NoteFeatures(conn.Versions)
	default:
		cli.PrintWarnings([]string{address + " is a kcoord: this report is about its brokers. For kcoord's own records, leave out --source"})
		broker, meansCluster := features.OfBroker(conn.Versions)
		if meansCluster {
			s.Bootstrap = address
		} else {
			cli.PrintWarnings([]string{"kafka-features does not reach the cluster through this kcoord: send it to a broker's own listener"})
		}
		if broker != nil {
			s.NoteFeatures(broker)
		} else {
			s.NoteUnchecked("this kcoord does not show the cluster's metadata.version", "Use a broker's own listener as --source.")
		}
	}
	client, err := kgo.NewClient(append(account.ClientOptions(address, account.Dial),
		kgo.ClientID("kcoord"), kgo.RetryTimeout(5*time.Second))...)
	if err != nil {
		return usererror.Errorf("%s: %w", address, err)
	}
	defer client.Close()
	const steps = 1_000_000 // the scale of the progress display: this value means that a topic is fully read
	progress := cli.NewProgress()
	defer progress.Clear()
	for _, log := range rollback.Logs {
		progress.Begin("reading "+log.String(), steps)
		unread, err := s.ReadTopic(ctx, cluster.New(sender{client}), log, func(done float64) { progress.Add(int64(done*steps) - progress.Done) })
		switch {
		case errors.Is(err, topiclog.ErrDenied):
			return usererror.Errorf("%s does not let this user read %s: use --command-config with a user that has Read on this topic", address, log)
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			return fmt.Errorf("%s: %w: try again, or use the brokers' folders as --source", address, err)
		case len(unread) > 0:
			reason := fmt.Sprintf("cannot read all followers of %s, %s", log, cli.NamePartitions(unread))
			progress.Warn("%s: start their brokers, or use the folders as --source", reason)
			s.NoteUnchecked(reason, "Start their brokers.")
		}
	}
	return nil
}

// limited lowers the highest version of a request, because kgo ignores the version that the caller has set.
type limited struct {
	kmsg.Request
	maxVersion int16
}

func (l limited) MaxVersion() int16 { return l.maxVersion }

// sender implements cluster.Sender.
type sender struct{ client *kgo.Client }

func (s sender) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == kmsg.Fetch.Int16() && req.GetVersion() > 0 {
		req = limited{req, req.GetVersion()}
	}
	if node == cluster.AnyBroker {
		return s.client.Request(ctx, req)
	}
	return s.client.Broker(int(node)).Request(ctx, req)
}
