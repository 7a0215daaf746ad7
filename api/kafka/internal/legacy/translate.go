package legacy

import (
	"context"
	"errors"
	"runtime"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// Broker is a client's connection to its broker.
type Broker interface {
	// Ask sends a request and returns the response. Before it reads the response, it passes the response's size to admit. If
	// admit fails, Ask skips the response and returns that error.
	Ask(req kmsg.Request, admit func(size int) error) (kmsg.Response, error)
	// Tell sends a request that has no response.
	Tell(req kmsg.Request) error
}

// Translator translates the old requests of all clients, and limits the memory that they take.
type Translator struct {
	fetchMemory *pool
	memory      *pool         // for all other APIs
	conversions chan struct{} // has an element for each running conversion
	caches      caches
}

// NewTranslator returns a Translator.
func NewTranslator() *Translator {
	return &Translator{
		fetchMemory: newPool(),
		memory:      newPool(),
		conversions: make(chan struct{}, min(runtime.GOMAXPROCS(0), maxConversions)),
	}
}

// Request is an old request of a client.
type Request struct {
	kmsg.Request
	Current int16 // the first version of the API that Kafka 4 serves
	Broker  Broker
	Rights  access.Authorizer // nil: authorization is off
	Cache   *Cache            // the cache of the client's connection; if nil, a batch is fetched again for each response
	// Abort closes the connection of a client that reads its response slowly while others wait for memory. It may be nil.
	Abort func()
	// Refused is called for each partition whose records cannot be converted, with the code that the client gets.
	Refused func(topic string, partition int32, code int16, cause error)
}

// translation is the work on one request.
type translation struct {
	Request
	ctx         context.Context
	memory      reservation
	conversions chan struct{}
	caches      *caches
}

// Translate answers a request in an old version with the help of the broker. It calls send with the response, unless the request
// expects no response. The response's memory stays reserved until send returns. After an error, the caller must close the
// client's connection.
func (tr *Translator) Translate(ctx context.Context, r Request, send func(kmsg.Response)) error {
	t := translation{Request: r, ctx: ctx, memory: reservation{total: tr.memory}, conversions: tr.conversions, caches: &tr.caches}
	if r.Key() == kmsg.Fetch.Int16() {
		t.memory.total = tr.fetchMemory
	}
	defer t.memory.tryResize(0)
	version := r.GetVersion()
	resp, err := t.run()
	for errors.Is(err, errOutgrown) { // safe to repeat: no records have been sent to the broker yet
		t.memory.tryResize(0)
		resp, err = t.run()
	}
	if err == nil && resp != nil {
		resp.SetVersion(version)
		t.memory.whileWriting(func() { send(resp) }, r.Abort)
	}
	return err
}

func (t *translation) run() (kmsg.Response, error) {
	switch req := t.Request.Request.(type) {
	case *kmsg.ProduceRequest:
		return t.produce(req)
	case *kmsg.FetchRequest:
		return t.fetch(req)
	case *kmsg.ListOffsetsRequest:
		return t.listOffsets(req)
	case *kmsg.DescribeConfigsRequest:
		return t.describeConfigs(req)
	default: // later versions only add fields, and the defaults of these fields keep the old meaning
		return t.ask(req)
	}
}

// decodedFactor estimates the memory that a decoded response takes, as a multiple of its encoded size. It applies to responses
// without records.
const decodedFactor = 8

// ask sends a request in the oldest version that Kafka 4 serves. It replaces the translation's memory reservation with one that
// covers only the decoded response.
func (t *translation) ask(req kmsg.Request) (kmsg.Response, error) {
	req.SetVersion(t.Current)
	return t.Broker.Ask(req, func(size int) error {
		t.memory.tryResize(0)
		return t.memory.resize(t.ctx, decodedFactor*size)
	})
}

// describeConfigs translates version 0 of DescribeConfigs. That version only says whether a value is the default, while later
// versions name the value's source (KIP-226).
func (t *translation) describeConfigs(req *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
	resp, err := t.ask(req)
	if err != nil {
		return nil, err
	}
	for _, resource := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		for i := range resource.Configs {
			resource.Configs[i].IsDefault = resource.Configs[i].Source == kmsg.ConfigSourceDefaultConfig
		}
	}
	return resp, nil
}

// convert runs a conversion when fewer than maxConversions others are running.
func (t *translation) convert(conversion func()) {
	t.conversions <- struct{}{}
	defer func() { <-t.conversions }()
	conversion()
}

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int32
}

// refuse reports that the records of a partition cannot be converted, and returns the error code for the client.
func (t *translation) refuse(tp topicPartition, err error) int16 {
	code := kerr.CorruptMessage.Code
	switch {
	case errors.Is(err, recordbatch.ErrInvalid):
		code = kerr.InvalidRecord.Code
	case errors.Is(err, recordbatch.ErrTooLarge):
		code = kerr.MessageTooLarge.Code
	case errors.Is(err, recordbatch.ErrCodec):
		code = kerr.UnsupportedCompressionType.Code
	}
	t.Refused(tp.topic, tp.partition, code, err)
	return code
}

// oldCode replaces error codes that old clients do not know. The replacement makes them look for the leader and retry.
func oldCode(code int16) int16 {
	switch code {
	case kerr.KafkaStorageError.Code, kerr.OffsetNotAvailable.Code, kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code:
		return kerr.NotLeaderForPartition.Code
	}
	return code
}
