// Package topicinfo asks the brokers about topics: which partitions exist, where their logs start and end, and which
// transactions are open in them.
package topicinfo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/text/suggest"
	"github.com/kcoord/kcoord/internal/wait"
)

// Timeout is how long a call of the admin API waits for a broker.
const Timeout = 5 * time.Second

// Client is safe for concurrent use.
type Client struct {
	Timeout time.Duration // limits each call of a method

	raw      *kgo.Client
	client   *kadm.Client
	settings cluster.SettingsCache

	sharedRanges sharedRequest[lag.Ranges]
	sharedTopics sharedRequest[kadm.TopicDetails]
}

// New returns a Client that sends its requests through raw.
func New(raw *kgo.Client) *Client {
	c := &Client{Timeout: Timeout, raw: raw, client: kadm.NewClient(raw)}
	c.sharedRanges.batcher.Gather, c.sharedTopics.batcher.Gather = wait.Gather, wait.Gather
	return c
}

// Topics describes the topics with these names, including partitions without a leader. A topic that does not exist has
// an error and no partitions.
func (c *Client) Topics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	found, err := c.client.ListTopicsWithInternal(ctx, names...)
	return found, Explain(err)
}

// Hint returns a suggest.Hint for a topic that does not exist.
func (c *Client) Hint(ctx context.Context, name string) string {
	all, _ := c.Topics(ctx, nil) // after an error, there are no candidates
	delete(all, name)            // the cache may list the missing topic itself, with an error
	return suggest.Hint(name, maps.Keys(all))
}

// CurrentTopics is like Topics, but bypasses the cache. The result may have more topics, and must not be changed.
func (c *Client) CurrentTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	return c.sharedTopics.do(ctx, names, c.refreshTopics)
}

func (c *Client) refreshTopics(ctx context.Context, names []string) (kadm.TopicDetails, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	if _, err := c.raw.RequestCachedMetadata(ctx, req, time.Nanosecond); err != nil {
		return nil, Explain(err)
	}
	return c.Topics(ctx, names)
}

// Metadata returns the first response that any broker gives. While no response arrives, it sends the request again at intervals,
// and franz-go picks the next broker each time.
func (c *Client) Metadata(ctx context.Context, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		resp *kmsg.MetadataResponse
		err  error
	}
	first := make(chan result, 1)
	for {
		go func(req kmsg.MetadataRequest) { // pass a copy of the request, because franz-go sets its version
			var resp *kmsg.MetadataResponse
			err := panics.Try(func() (err error) {
				resp, err = c.raw.RequestCachedMetadata(ctx, &req, 0)
				return err
			})
			select {
			case first <- result{resp, err}:
			default:
			}
		}(*req)
		select {
		case r := <-first:
			return r.resp, r.err
		case <-time.After(c.Timeout / 10):
		}
	}
}

// Bootstrap returns the advertised address of the broker with the lowest id, or "" after a failure.
func (c *Client) Bootstrap(ctx context.Context) string {
	found, err := c.client.BrokerMetadata(ctx)
	if err != nil || len(found.Brokers) == 0 {
		return ""
	}
	return net.JoinHostPort(found.Brokers[0].Host, fmt.Sprint(found.Brokers[0].Port))
}

// Explain explains why a whole request failed. The errors of single partitions are in the response.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.New("the broker does not answer")
	}
	if _, is := errors.AsType[*kgo.ErrFirstReadEOF](err); is { // replace franz-go's text, which blames TLS
		return errors.New("the broker closes new connections: check that it runs, and then run kcoord check")
	}
	if some, is := errors.AsType[*kadm.ShardErrors](err); is && !some.AllFailed && len(some.Errs) > 0 {
		return fmt.Errorf("the request failed for some partitions: %w", some.Errs[0].Err)
	}
	return fmt.Errorf("the request to the broker failed: %w", err)
}
