package demo

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/txnlog"
)

const (
	committedOffset = 42
	completeCommit  = 4 // the TransactionStatus of a committed transaction

	// The demo uses these values to build records that a future release of Kafka might write.
	futureOffset = 43
	futureTag    = 99
	futureType   = 999
)

type recordsPart struct {
	dev
	member      member
	beforeCrash threeRecords

	unknownType, unknownTag storage.Record
}

// threeRecords holds the records that this part of the demo stores, with their decoded values: one each for a group, an offset
// and a transaction.
type threeRecords struct {
	group, offset, txn storedRecord

	groupValue  groupmeta.GroupMetadataValue
	offsetValue groupmeta.OffsetCommitValue
	txnValue    txnlog.TransactionLogValue
}

func recordsSteps(d *demo) []step {
	p := &recordsPart{dev: newDev(d)}
	return []step{
		{"Start the coordinator with its embedded broker: kcoord dev", p.begin},
		{"A member joins the group " + group + ", and commits an offset in a transaction", p.commit},
		{"Read the records from pebble, as kcoord record list does", p.show},
		{"Kill kcoord with SIGKILL, and start it again", p.crash},
		{"Stop kcoord, and write two records into pebble, as a future version might", p.writeFuture},
		{"Start kcoord again", p.loadFuture},
	}
}

func (p *recordsPart) begin(ctx context.Context) error {
	if err := p.create(ctx); err != nil {
		return err
	}
	p.detail("It accepted connections on %s.", p.server.Kafka)
	return nil
}

func (p *recordsPart) commit(ctx context.Context) (err error) {
	if p.member, err = p.client.join(ctx, ""); err != nil {
		return err
	}
	producer, err := p.client.initProducer(ctx)
	if err != nil {
		return err
	}
	if err := producer.commitOffset(ctx, p.member, committedOffset); err != nil {
		return err
	}
	return until(ctx, func() error { // kcoord completes a transaction only after it has answered EndTxn
		var txn txnlog.TransactionLogValue
		_, err := p.server.transactionRecord(ctx, &txn)
		if err == nil && (txn.ProducerID != producer.id || txn.TransactionStatus != completeCommit) {
			return fmt.Errorf("the transaction of producer %d is not complete: %+v", producer.id, txn)
		}
		return err
	})
}

func (p *recordsPart) show(ctx context.Context) error {
	r, err := p.read(ctx)
	if err != nil {
		return err
	}
	g, o, t := r.groupValue, r.offsetValue, r.txnValue
	switch {
	case g.Generation != p.member.generation || len(g.Members) != 1 || g.Members[0].MemberID != p.member.id:
		return fmt.Errorf("the GroupMetadataValue lacks the member or its generation: %+v", g)
	case o.Offset != committedOffset || o.TopicID == groupmeta.UUID{}:
		return fmt.Errorf("the OffsetCommitValue lacks the offset or the topic id: %+v", o)
	case t.ClientTransactionVersion != 2:
		return fmt.Errorf("the TransactionLogValue lacks the client's transaction version: %+v", t)
	}
	p.detail("GroupMetadataValue v%d    generation %d, 1 member", r.group.version, g.Generation)
	p.detail("OffsetCommitValue v%d     offset %d", r.offset.version, o.Offset)
	p.detail("  tagged field 0         topicId %s", o.TopicID)
	p.detail("TransactionLogValue v%d   producer epoch %d, status CompleteCommit", r.txn.version, t.ProducerEpoch)
	p.detail("  tagged field 2         clientTransactionVersion %d", t.ClientTransactionVersion)
	p.beforeCrash = r
	return nil
}

func (p *recordsPart) crash(ctx context.Context) error {
	p.server.kill()
	after, err := p.load(ctx, committedOffset)
	if err != nil {
		return err
	}
	before := p.beforeCrash
	if after.group != before.group || after.offset != before.offset || after.txn != before.txn {
		return fmt.Errorf("the records have changed to %+v, %+v and %+v", after.groupValue, after.offsetValue, after.txnValue)
	}
	p.detail("All three have the same bytes. The member continues without a rebalance.")
	return nil
}

func (p *recordsPart) writeFuture(context.Context) error {
	p.server.kill()
	offset := p.beforeCrash.offsetValue
	offset.Offset = futureOffset
	offset.UnknownTags = offset.UnknownTags.Append(futureTag, []byte("future"))
	value, err := offset.AppendTo(nil, p.beforeCrash.offset.version)
	if err != nil {
		return err
	}
	p.unknownTag = storage.Record{Key: []byte(p.beforeCrash.offset.key), Value: value, Time: time.Now()}
	p.unknownType = storage.Record{Key: []byte(p.beforeCrash.group.key), Value: []byte("\x00\x00future"), Time: time.Now()}
	binary.BigEndian.PutUint16(p.unknownType.Key, futureType)
	err = p.withGroupLog(func(log storage.Log) error { return log.Append([]storage.Record{p.unknownType, p.unknownTag}) })
	if err != nil {
		return err
	}
	p.detail("One has the unknown type %d. The next has offset %d and the unknown tag %d.", futureType, futureOffset, futureTag)
	return nil
}

func (p *recordsPart) loadFuture(ctx context.Context) error {
	r, err := p.load(ctx, futureOffset)
	if err != nil {
		return err
	}
	if r.offset.value != string(p.unknownTag.Value) {
		return fmt.Errorf("the record with the unknown tag has changed to %+v", r.offsetValue)
	}
	p.server.kill()
	if err := p.withGroupLog(p.expectUnknownType); err != nil {
		return err
	}
	p.detail("It loads the group, answers with offset %d, and keeps both records.", futureOffset)
	return nil
}

func (p *recordsPart) expectUnknownType(log storage.Log) error {
	isKept := false
	err := log.Read(0, func(_ storage.Offset, r storage.Record) error {
		if bytes.Equal(r.Key, p.unknownType.Key) {
			isKept = bytes.Equal(r.Value, p.unknownType.Value)
		}
		return nil
	})
	if err == nil && !isKept {
		return errors.New("the record of the unknown type is lost")
	}
	return err
}

// load starts kcoord, and checks that the demo's group still has its member and the given offset. It returns the stored records
// of the group, the offset and the transaction.
func (p *recordsPart) load(ctx context.Context, offset int64) (threeRecords, error) {
	if err := p.start(ctx); err != nil {
		return threeRecords{}, err
	}
	if err := p.client.heartbeat(ctx, p.member); err != nil {
		return threeRecords{}, err
	}
	if err := p.client.expectOffset(ctx, offset); err != nil {
		return threeRecords{}, err
	}
	return p.read(ctx)
}

func (p *recordsPart) read(ctx context.Context) (r threeRecords, err error) {
	if r.group, err = p.server.groupRecord(ctx, &r.groupValue); err != nil {
		return r, err
	}
	if r.offset, err = p.server.groupRecord(ctx, &r.offsetValue); err != nil {
		return r, err
	}
	r.txn, err = p.server.transactionRecord(ctx, &r.txnValue)
	return r, err
}
