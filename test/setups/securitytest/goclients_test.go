//go:build kafka

package securitytest

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
)

var (
	franz = library{
		"franz", inGoroutines(runFranz),
		kerr.GroupAuthorizationFailed.Message, kerr.TransactionalIDAuthorizationFailed.Message, kerr.SaslAuthenticationFailed.Message, true,
	}
	newSarama = library{
		"sarama", inGoroutines(func(ctx context.Context, j job) error { return runSarama(ctx, j, saramaConfig(j)) }),
		sarama.ErrGroupAuthorizationFailed.Error(), sarama.ErrTransactionalIDAuthorizationFailed.Error(), sarama.ErrSASLAuthenticationFailed.Error(), false,
	}
	// oldSarama sends raw SASL tokens. A wrong password only closes its connection.
	oldSarama = library{
		"old-sarama", inGoroutines(func(ctx context.Context, j job) error {
			c := saramaConfig(j)
			c.Version, c.Net.SASL.Version, c.ApiVersionsRequest = sarama.V0_10_2_0, sarama.SASLHandshakeV0, false
			return runSarama(ctx, j, c)
		}),
		sarama.ErrGroupAuthorizationFailed.Error(), "", sarama.ErrOutOfBrokers.Error(), false,
	}
)

func inGoroutines(run func(context.Context, job) error) runner {
	return func(ctx context.Context, jobs []job, report func(job, string)) error {
		var running sync.WaitGroup
		for _, j := range jobs {
			running.Go(func() {
				if err := run(ctx, j); err != nil {
					report(j, err.Error())
				} else {
					report(j, succeeded)
				}
			})
		}
		running.Wait()
		return nil
	}
}

func runFranz(ctx context.Context, j job) error {
	options := append(j.protocol.Franz(j.options(j.address)...),
		kgo.WithContext(ctx), kgo.ConsumerGroup(j.name), kgo.ConsumeTopics(cmp.Or(j.pattern, j.input)), kgo.DisableAutoCommit())
	if j.pattern != "" {
		options = append(options, kgo.ConsumeRegex())
	}
	if j.output != "" {
		return copyWithFranz(ctx, j, append(options, transactional(j.name)...))
	}
	cl, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := cl.Ping(ctx); errors.Is(err, kerr.SaslAuthenticationFailed) { // polling would retry forever
		return err
	}
	return pollFranz(ctx, cl, func() (bool, error) { return true, cl.CommitUncommittedOffsets(ctx) })
}

func transactional(id string) []kgo.Opt {
	return []kgo.Opt{kgo.TransactionalID(id), kgo.TransactionTimeout(waitLimit), kgo.RecordPartitioner(kgo.ManualPartitioner())}
}

func copyWithFranz(ctx context.Context, j job, options []kgo.Opt) error {
	session, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	defer session.Close()
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return err
	}
	return pollFranz(ctx, session.Client(), func() (bool, error) {
		if err := errors.Join(session.Begin(), writeToAll(ctx, session.Client(), j.output, j.name)); err != nil {
			return false, err
		}
		return session.End(ctx, kgo.TryCommit)
	})
}

func writeToAll(ctx context.Context, cl *kgo.Client, topic, value string) error {
	var records []*kgo.Record
	for p := range int32(outputPartitions) {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: []byte(value)})
	}
	return cl.ProduceSync(ctx, records...).FirstErr()
}

func pollFranz(ctx context.Context, cl *kgo.Client, process func() (isCommitted bool, err error)) error {
	for {
		fetches := cl.PollRecords(ctx, 1)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, r := range fetches.Records() {
			if isCommitted, err := process(); err != nil || isCommitted && string(r.Value) == lastValue {
				return err
			}
		}
	}
}

func saramaConfig(j job) *sarama.Config {
	c := sarama.NewConfig()
	c.Version, c.ClientID = sarama.MaxVersion, j.name
	c.Net.TLS.Config = j.tls()
	c.Net.TLS.Enable = c.Net.TLS.Config != nil
	login := &c.Net.SASL
	login.Enable, login.Mechanism, login.User, login.Password = j.mechanism != "", sarama.SASLMechanism(j.mechanism), j.user, j.password
	login.TokenProvider = &saramaLogin{identity: j.identity}
	login.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaLogin{identity: j.identity} }
	c.Metadata.Retry.Backoff, c.Consumer.Retry.Backoff = 100*time.Millisecond, 100*time.Millisecond
	c.Consumer.Group.Rebalance.Retry.Backoff, c.Consumer.Group.Session.Timeout = 100*time.Millisecond, time.Minute
	c.Consumer.Offsets.Initial, c.Consumer.Offsets.AutoCommit.Interval = sarama.OffsetOldest, 100*time.Millisecond
	if j.output != "" {
		c.Net.MaxOpenRequests = 1
		c.Producer.Idempotent, c.Producer.RequiredAcks, c.Producer.Return.Successes = true, sarama.WaitForAll, true
		c.Producer.Transaction.ID, c.Producer.Partitioner, c.Producer.Retry.Max = j.name, sarama.NewManualPartitioner, 100
	}
	return c
}

// saramaLogin implements SCRAM and OAUTHBEARER, which sarama leaves to the application.
type saramaLogin struct {
	identity
	session sasl.Session
	isDone  bool
}

func (l *saramaLogin) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: l.token()}, nil
}
func (*saramaLogin) Begin(_, _, _ string) error { return nil }
func (l *saramaLogin) Done() bool               { return l.isDone }

func (l *saramaLogin) Step(challenge string) (_ string, err error) {
	var token []byte
	if l.session == nil {
		l.session, token, err = l.sasl().Authenticate(context.Background(), "")
	} else {
		l.isDone, token, err = l.session.Challenge([]byte(challenge))
	}
	return string(token), err
}

// saramaMember processes the records of a job.
type saramaMember struct {
	job
	producer sarama.SyncProducer
	finish   context.CancelCauseFunc
}

var errLastRecord = errors.New("the last record is processed")

func runSarama(ctx context.Context, j job, c *sarama.Config) (err error) {
	m := &saramaMember{job: j}
	ctx, m.finish = context.WithCancelCause(ctx)
	defer m.finish(nil)
	if j.output != "" {
		if m.producer, err = sarama.NewSyncProducer([]string{j.address}, c); err != nil {
			return err
		}
		defer m.producer.Close()
	}
	group, err := sarama.NewConsumerGroup([]string{j.address}, j.name, c)
	if err != nil {
		return err
	}
	defer group.Close()
	for ctx.Err() == nil { // sarama expects the application to retry after a lost connection
		if err = group.Consume(ctx, []string{j.input}, m); errors.As(err, new(sarama.KError)) {
			return err
		}
	}
	if errors.Is(context.Cause(ctx), errLastRecord) {
		return nil
	}
	return errors.Join(context.Cause(ctx), err)
}

func (*saramaMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m *saramaMember) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		if m.producer == nil {
			s.MarkMessage(r, "")
		} else if err := m.transact(s, r); err != nil {
			m.finish(err)
		}
		if string(r.Value) == lastValue {
			m.finish(errLastRecord)
		}
	}
	return nil
}

func (m *saramaMember) transact(s sarama.ConsumerGroupSession, r *sarama.ConsumerMessage) error {
	if err := m.producer.BeginTxn(); err != nil {
		return err
	}
	for p := range int32(outputPartitions) {
		if _, _, err := m.producer.SendMessage(&sarama.ProducerMessage{Topic: m.output, Partition: p, Value: sarama.StringEncoder(m.name)}); err != nil {
			return err
		}
	}
	if err := m.producer.AddMessageToTxnWithGroupMetadata(r, sarama.NewConsumerGroupMetadataFromSession(s, m.name, nil), nil); err != nil {
		return err
	}
	return m.producer.CommitTxn()
}
