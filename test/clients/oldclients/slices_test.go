//go:build kafka

package oldclients

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// readInSlices reads a batch of 500 kB in slices of 4 KiB. The quota allows 5 MB at once, so the broker would throttle
// the consumer if it sent the batch for each slice. Halfway, the topic is replaced by one with other records.
func readInSlices(t *testing.T, b *rig.Broker, n *rig.Node) {
	const clientID, records = "slices", 500
	_, err := rig.Ask[*kmsg.AlterClientQuotasResponse](n.Address, &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new(clientID)}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: 500_000}},
	}}})
	rig.Check(t, err)
	topic := b.NewTopic()
	fill := func(value []byte) {
		batch := make([]recordbatch.Record, records)
		for i := range batch {
			batch[i] = recordbatch.Record{Offset: int64(i), Value: value}
		}
		h := recordbatch.Header{LastOffsetDelta: records - 1, ProducerID: -1, ProducerEpoch: -1, BaseSequence: -1}
		rig.Retry(t, "the batch is written", func() error {
			resp, err := rig.Ask[*kmsg.ProduceResponse](n.Address, &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
				Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: recordbatch.Encode(nil, h, batch)}},
			}}})
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
		})
	}
	nc, err := net.Dial("tcp", string(n.Address))
	rig.Check(t, err)
	defer nc.Close()
	format, offset := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)), int64(0)
	for i, letter := range []string{"a", "b"} {
		if i > 0 {
			b.RecreateTopic(topic)
		}
		value := bytes.Repeat([]byte(letter), 1000)
		for fill(value); offset < int64(i+1)*records/2; {
			_, err := nc.Write(format.AppendRequest(nil, &kmsg.FetchRequest{Version: 2, ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{{
				Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{FetchOffset: offset, PartitionMaxBytes: 4 << 10}},
			}}}, 1))
			rig.Check(t, err)
			var size int32
			rig.Check(t, binary.Read(nc, binary.BigEndian, &size))
			frame, resp := make([]byte, size), kmsg.FetchResponse{Version: 2}
			_, err = io.ReadFull(nc, frame)
			rig.Check(t, err)
			rig.Check(t, resp.ReadFrom(frame[4:]))
			if resp.ThrottleMillis > 0 {
				t.Fatalf("throttled at offset %d", offset)
			}
			got := bytes.Count(resp.Topics[0].Partitions[0].RecordBatches, value)
			if got == 0 {
				t.Fatalf("no record with %q at offset %d", letter, offset)
			}
			offset += int64(got)
		}
	}
}
