package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/api/admin/internal/extras/accidents"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

// Broker asks the brokers which partitions exist, where their logs start and end, and which transactions are open in them.
type Broker struct {
	// SkipAges turns off the lag in seconds, so that kcoord reads no records to compute it. Set it before the first use.
	SkipAges bool

	raw *kgo.Client
	// A broker answers the requests of a connection in order, so slow searches have their own client.
	searches *kgo.Client
	info     *topicinfo.Client
	logs     *lags.Logs
}

// NewBroker returns a Broker. The options say how to reach the brokers and how to log in.
func NewBroker(options ...kgo.Opt) (*Broker, error) {
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.ClientID("kcoord-admin"), kgo.RequestRetries(2), kgo.RetryTimeout(topicinfo.Timeout),
		kgo.MetadataMinAge(100 * time.Millisecond), // operators ask for topics that they have just created
		kgo.AlwaysRetryEOF(),                       // a kcoord sidecar whose broker is down closes new connections, so retry at another broker
	}, options...)...)
	if err != nil {
		return nil, fmt.Errorf("admin: a client for the broker: %w", err)
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(int16(kmsg.Fetch), topiclog.PlainFetch)
	searches, err := kgo.NewClient(append(slices.Clone(client.Opts()), kgo.MaxVersions(versions))...)
	if err != nil {
		client.Close()
		return nil, fmt.Errorf("admin: a client for the broker: %w", err)
	}
	b := &Broker{raw: client, searches: searches, info: topicinfo.New(client)}
	finder := func(precision float64) *timeline.Finder {
		return &timeline.Finder{Brokers: lags.LogTimes{Client: searches, Metadata: b.info.Metadata}, Precision: precision}
	}
	b.logs = &lags.Logs{
		Brokers: b.info, HasAges: func() bool { return !b.SkipAges }, Accidents: accidents.New(b.info),
		AllAges: finder(0.05), SomeAges: finder(0.005), PastAges: finder(0.2),
	}
	return b, nil
}

// Close closes the connections, which ends the searches in the background.
func (b *Broker) Close() {
	b.searches.Close()
	b.raw.Close()
}
