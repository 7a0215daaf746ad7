package scenario

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/clients/conform/scenario/internal/recordset"
)

// The legacy/ scenarios use the request versions and record formats that Kafka 4 removed (KIP-896, KIP-724). Their
// transcripts are from Kafka 3.9.1. They show records as a client sees them after decoding, so they usually leave out
// records before the fetch offset, a truncated last entry, and the bounds and formats of batches.
//
// They do not cover what a current broker cannot reproduce: the offsets of several segments in ListOffsets v0,
// timestamps more than an hour ahead, and bytes after the last complete message.

func init() {
	add("legacy/announced-versions", func(r *Run) {
		var resp *kmsg.ApiVersionsResponse
		r.Quiet(func() { resp = Do[*kmsg.ApiVersionsResponse](r.Conn("a"), 0, kmsg.NewPtrApiVersionsRequest()) })
		for _, k := range resp.ApiKeys {
			switch kmsg.Key(k.ApiKey) {
			case kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.FindCoordinator,
				kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup, kmsg.DescribeGroups, kmsg.ListGroups, kmsg.ApiVersions,
				kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.OffsetForLeaderEpoch, kmsg.DescribeConfigs:
				r.log(fmt.Sprintf("# %s from %d", kmsg.NameForKey(k.ApiKey), k.MinVersion))
			}
		}
	})

	for magic, versions := range [][]int16{{0, 1}, {2}} {
		add(fmt.Sprintf("legacy/produce-magic-%d", magic), func(r *Run) {
			t := r.newTopicWith("t", 1)
			c := r.Conn("a")
			next := 0
			for _, v := range versions {
				for codec := recordset.NoCodec; codec <= recordset.LZ4; codec++ {
					c.produce(v, 1, partitionData{t, 0, fmt.Sprintf("magic %d %s", magic, recordset.CodecTitles[codec]),
						recordset.MessageSet(int8(magic), codec, recordset.Numbered(next, next+3)...)})
					next += 3
				}
			}
			r.noteReads(allFetches, t, 0, 0)
		})
	}

	add("legacy/codec-is-kept", func(r *Run) {
		t := r.newTopicWith("t", 8)
		c := r.Conn("a")
		for codec := recordset.NoCodec; codec <= recordset.LZ4; codec++ {
			for magic := range int32(2) {
				part := int32(codec)*2 + magic
				r.Quiet(func() {
					c.produce(int16(magic*2), 1, partitionData{t, part, "", recordset.MessageSet(int8(magic), codec, recordset.Numbered(0, 9)...)})
				})
				g := c.fetchDecoded(11, fetchRange{t, part, 0, 1 << 20})
				r.Note("a set of magic %d, %s, is %s to consumers of today", magic, recordset.CodecTitles[codec], g.CodecNames())
			}
		}
	})

	add("legacy/records-of-today", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		withHeaders := recordset.NewRecord(3, "k", "v")
		withHeaders.Headers = []kmsg.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}}
		for codec := recordset.NoCodec; codec <= recordset.LZ4; codec++ {
			c.produce(8, 1, partitionData{t, 0, "magic 2 " + recordset.CodecTitles[codec],
				recordset.Batch(codec, append(recordset.Numbered(0, 3), withHeaders, recordset.Record{Time: 4, Key: []byte("gone")})...)})
		}
		r.noteReads(allFetches, t, 0, 0)
	})

	add("legacy/from-within-a-batch", func(r *Run) {
		t := r.newTopicWith("t", 2)
		c := r.Conn("a")
		for part, codec := range []int8{recordset.NoCodec, recordset.Gzip} {
			c.produce(8, 1, partitionData{t, int32(part), "magic 2 " + recordset.CodecTitles[codec], recordset.Batch(codec, recordset.Numbered(0, 6)...)})
			c.produce(8, 1, partitionData{t, int32(part), "magic 2 " + recordset.CodecTitles[codec], recordset.Batch(codec, recordset.Numbered(6, 9)...)})
			for _, from := range []int64{4, 5, 8, 9, 10} {
				r.noteReads(oldFetches, t, int32(part), from)
			}
		}
	})

	add("legacy/larger-than-max-bytes", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		c.produce(2, 1, partitionData{t, 0, "a record of 20000 bytes",
			recordset.MessageSet(1, recordset.NoCodec, recordset.NewRecord(0, "big", strings.Repeat("x", 20000)))})
		c.noteOversizedFetch(fetchRange{t, 0, 0, 1 << 20}, oldFetches...)
		c.noteOversizedFetch(fetchRange{t, 0, 0, 1000}, 3)
		c.noteOversizedFetch(fetchRange{t, 0, 1, 1000}, oldFetches...)
	})

	// Kafka 3.9.1 returns no bytes, so the client waits forever. The transcript is from Kafka 3.9.1 with log format
	// 0.10.2.
	add("legacy/better-part-of-a-larger-one", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		c.produce(2, 1, partitionData{t, 0, "a record of 20000 bytes",
			recordset.MessageSet(1, recordset.NoCodec, recordset.NewRecord(0, "big", strings.Repeat("x", 20000)))})
		c.noteOversizedFetch(fetchRange{t, 0, 0, 1000}, 0, 1, 2)
	})

	add("legacy/read-piece-by-piece", func(r *Run) {
		t := r.newTopicWith("t", 3)
		c := r.Conn("a")
		for part, codec := range []int8{recordset.NoCodec, recordset.Gzip, recordset.Snappy} {
			r.Quiet(func() {
				for i := 0; i < 400; i += 4 {
					records := recordset.Numbered(i, i+4)
					for j := range records {
						records[j].Value = fmt.Appendf(nil, "%d %s", i+j, strings.Repeat("y", 100))
					}
					c.produce(8, 1, partitionData{t, int32(part), "", recordset.Batch(codec, records...)})
				}
			})
			for _, v := range oldFetches {
				next, rounds := int64(0), 0
				for ; next < 400; rounds++ {
					g := c.fetchDecoded(v, fetchRange{t, int32(part), next, 5000})
					if g.ErrorCode != 0 || len(g.Records) == 0 {
						r.Fail("Fetch v%d from %d: %s, %d records", v, next, showCode(g.ErrorCode), len(g.Records))
					}
					for _, one := range g.Records {
						if one.Offset != next || !strings.HasPrefix(string(one.Value), fmt.Sprintf("%d y", next)) {
							r.Fail("Fetch v%d: %s instead of offset %d", v, one, next)
						}
						next++
					}
				}
				r.Note("%s, Fetch v%d, 5000 bytes at most: 400 records in order, in more than one piece: %t",
					recordset.CodecTitles[codec], v, rounds > 1)
			}
		}
	})

	add("legacy/list-offsets", func(r *Run) {
		t := r.newTopicWith("t", 2)
		c := r.Conn("a")
		c.produce(2, 1, partitionData{t, 0, "magic 1 none", recordset.MessageSet(1, recordset.NoCodec, recordset.Numbered(10, 20)...)})
		for part := range int32(3) {
			for _, timestamp := range []int64{-1, -2} {
				c.noteListOffsets(0, t, part, timestamp, 1)
				c.noteListOffsets(0, t, part, timestamp, 10)
				c.noteListOffsets(1, t, part, timestamp, 0)
				c.noteListOffsets(4, t, part, timestamp, 0)
			}
		}
		c.noteListOffsets(0, t, 0, -1, 0)
		for _, n := range []int64{0, 15, 30} {
			c.noteListOffsets(1, t, 0, recordset.AbsoluteTime(n), 0)
			c.noteListOffsets(4, t, 0, recordset.AbsoluteTime(n), 0)
		}
	})

	add("legacy/corrupt-sets", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		for magic, version := range []int16{1, 2} {
			m := int8(magic)
			good := recordset.Messages(m, recordset.Numbered(0, 2)...)
			bad := append([]byte{}, good...)
			bad[len(bad)-1]++
			c.produce(version, 1, partitionData{t, 0, fmt.Sprintf("magic %d, wrong checksum", m), bad})
			c.produce(version, 1, partitionData{t, 0, fmt.Sprintf("magic %d, wrong checksum within gzip", m),
				recordset.Wrap(m, recordset.Gzip, bad, 1, recordset.AbsoluteTime(1))})
			c.produce(version, 1, partitionData{t, 0, fmt.Sprintf("magic %d, last message cut", m), good[:len(good)-1]})
			c.produce(version, 1, partitionData{t, 0, "nothing", []byte{}})
		}
		r.noteReads(allFetches, t, 0, 0)
	})

	add("legacy/mixed-magic", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		zero, one := recordset.Messages(0, recordset.Numbered(0, 1)...), recordset.Messages(1, recordset.Numbered(1, 2)...)
		c.produce(2, 1, partitionData{t, 0, "magic 0, then 1", append(append([]byte{}, zero...), one...)})
		c.produce(2, 1, partitionData{t, 0, "magic 1, then 0", append(append([]byte{}, one...), zero...)})
		c.produce(2, 1, partitionData{t, 0, "magic 0 within 1", recordset.Wrap(1, recordset.Gzip, zero, 0, recordset.AbsoluteTime(0))})
		c.produce(2, 1, partitionData{t, 0, "magic 0 alone", zero})
		c.produce(0, 1, partitionData{t, 0, "magic 1 alone", one})
		c.produce(2, 1, partitionData{t, 0, "two compressed sets",
			append(recordset.MessageSet(1, recordset.Gzip, recordset.Numbered(2, 4)...),
				recordset.MessageSet(1, recordset.Gzip, recordset.Numbered(4, 6)...)...)})
		r.noteReads([]int16{0, 2, 11}, t, 0, 0)
	})

	add("legacy/acks", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		for i, v := range []int16{0, 1, 2} {
			set := func(n int) partitionData {
				return partitionData{t, 0, "one record", recordset.MessageSet(int8(v/2), recordset.NoCodec, recordset.Numbered(n, n+1)...)}
			}
			c.produce(v, 0, set(i*4))
			c.produce(v, 1, set(i*4+1))
			c.produce(v, -1, set(i*4+2))
			c.produce(v, 2, set(i*4+3))
		}
		r.noteReads([]int16{0, 2, 11}, t, 0, 0)
	})

	add("legacy/administration", func(r *Run) {
		c := r.Conn("a")
		create := kmsg.NewPtrCreateTopicsRequest()
		create.TimeoutMillis = 10000
		ct := kmsg.NewCreateTopicsRequestTopic()
		ct.Topic, ct.NumPartitions, ct.ReplicationFactor = r.ID("t"), 2, 1
		ct.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("1234567890")}}
		create.Topics = append(create.Topics, ct)
		create.ValidateOnly = true
		Do[*kmsg.CreateTopicsResponse](c, 1, create)
		create.ValidateOnly = false
		Do[*kmsg.CreateTopicsResponse](c, 0, create)
		Do[*kmsg.CreateTopicsResponse](c, 1, create)
		r.Until("it has leaders", func() bool {
			return c.fetchDecoded(11, fetchRange{ct.Topic, 0, 0, 1000}).ErrorCode == 0 && c.fetchDecoded(11,
				fetchRange{ct.Topic, 1, 0, 1000}).ErrorCode == 0
		})
		describe := kmsg.NewPtrDescribeConfigsRequest()
		describe.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
			ResourceName: ct.Topic, ConfigNames: []string{"retention.ms"}}}
		Do[*kmsg.DescribeConfigsResponse](c, 0, describe)
		c.produce(2, 1, partitionData{ct.Topic, 0, "magic 1 none", recordset.MessageSet(1, recordset.NoCodec, recordset.Numbered(0, 3)...)})
		epochs := kmsg.NewPtrOffsetForLeaderEpochRequest()
		et := kmsg.NewOffsetForLeaderEpochRequestTopic()
		et.Topic = ct.Topic
		ep := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		et.Partitions = append(et.Partitions, ep)
		epochs.Topics = append(epochs.Topics, et)
		for v := range int16(2) {
			Do[*kmsg.OffsetForLeaderEpochResponse](c, v, epochs)
		}
		remove := kmsg.NewPtrDeleteTopicsRequest()
		remove.TimeoutMillis, remove.TopicNames = 10000, []string{ct.Topic}
		Do[*kmsg.DeleteTopicsResponse](c, 0, remove)
	})

	add("legacy/metadata-of-all-topics", func(r *Run) {
		t := r.newTopicWith("t", 1)
		for v := range int16(3) {
			var resp *kmsg.MetadataResponse
			req := kmsg.NewPtrMetadataRequest()
			r.Quiet(func() { resp = Do[*kmsg.MetadataResponse](r.Conn("a"), v, req) })
			named := slices.ContainsFunc(resp.Topics, func(mt kmsg.MetadataResponseTopic) bool { return *mt.Topic == t })
			req.Topics = []kmsg.MetadataRequestTopic{}
			r.Quiet(func() { resp = Do[*kmsg.MetadataResponse](r.Conn("a"), v, req) })
			r.Note("Metadata v%d: the topic is among all: %t; any for an empty list: %t", v, named, len(resp.Topics) > 0)
		}
	})

	add("legacy/transactions", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		r.writeTransactions(topicRef{name: t}, true, false, true)
		c.produce(0, 1, partitionData{t, 0, "magic 0 none", recordset.MessageSet(0, recordset.NoCodec, recordset.Numbered(0, 1)...)})
		for _, from := range []int64{0, 4} {
			r.noteRecordsWithoutTimes(oldFetches, t, 0, from)
		}
	})

	// Kafka 3.9.1 sends the first records after a marker twice. The transcript has them once.
	add("legacy/better-from-a-marker", func(r *Run) {
		t := r.newTopicWith("t", 1)
		c := r.Conn("a")
		r.writeTransactions(topicRef{name: t}, true, false)
		c.produce(0, 1, partitionData{t, 0, "magic 0 none", recordset.MessageSet(0, recordset.NoCodec, recordset.Numbered(0, 1)...)})
		for _, from := range []int64{2, 5} {
			r.noteRecordsWithoutTimes(oldFetches, t, 0, from)
		}
	})

	add("legacy/log-append-time", func(r *Run) {
		t := r.newTopicWith("t", 1, "message.timestamp.type=LogAppendTime")
		c := r.Conn("a")
		for codec := recordset.NoCodec; codec <= recordset.Gzip; codec++ {
			c.produce(0, 1, partitionData{t, 0, "magic 0 " + recordset.CodecTitles[codec], recordset.MessageSet(0, codec, recordset.Numbered(0, 2)...)})
			c.produce(2, 1, partitionData{t, 0, "magic 1 " + recordset.CodecTitles[codec], recordset.MessageSet(1, codec, recordset.Numbered(0, 2)...)})
			c.produce(8, 1, partitionData{t, 0, "magic 2 " + recordset.CodecTitles[codec], recordset.Batch(codec, recordset.Numbered(0, 2)...)})
		}
		r.noteReads(allFetches, t, 0, 0)
	})

	add("legacy/offsets-of-groups", func(r *Run) {
		t := r.newTopic("t", 2)
		c := r.Conn("a")
		g := r.ID("g")
		r.awaitGroupCoordinator(g)
		c.commitAs(1, nonMember(g), t.offsets(partitionOffset{0, 41, -1, "m"}))
		for v := int16(1); v < 4; v++ {
			c.fetchOffsets(v, false, query(g, t.partitions(0, 1, 7)))
		}
		m, gen := c.joinAloneV3(g, "m")
		c.commitAs(1, committer{group: g, member: m, generation: gen},
			t.offsets(partitionOffset{0, 42, -1, ""}, partitionOffset{1, 43, -1, ""}))
		c.commitAs(1, committer{group: g, member: m, generation: gen + 1}, t.offsets(partitionOffset{0, 44, -1, ""}))
		c.commitAs(1, committer{group: g, member: "nobody", generation: gen}, t.offsets(partitionOffset{0, 45, -1, ""}))
		c.fetchOffsets(1, false, query(g, t.partitions(0, 1)))
	})

	// Version 0 stores offsets in ZooKeeper. The transcript is from Kafka 3.9.1 with ZooKeeper, which refuses them
	// otherwise.
	add("legacy/offsets-of-version-0", func(r *Run) {
		t := r.newTopic("t", 2)
		c := r.Conn("a")
		g := r.ID("g")
		r.awaitGroupCoordinator(g)
		c.fetchOffsets(0, false, query(g, t.partitions(0)))
		c.commitAs(0, nonMember(g), t.offsets(partitionOffset{0, 40, -1, ""})) // ZooKeeper stores no metadata
		c.fetchOffsets(0, false, query(g, t.partitions(0, 1, 7)))
	})
}
