package logs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// decoder decodes one record after the other.
type decoder struct {
	decoded
	topic string

	offsetKey   offsetKey
	offsetValue offsetValue
}

// decoded holds the decoded form of the current record. A key or value field is set only if the record has a decodable key or
// value of that type, and is nil otherwise.
type decoded struct {
	txn       storage.Txn
	isControl bool

	groupKey   groupmeta.Key
	groupValue groupmeta.Value
	txnKey     txnlog.Key
	txnValue   txnlog.Value
	version    int16 // the schema version of the value

	problem error
	isNewer bool // the problem is not damage, but a type or version that a later Kafka may have written
}

func (d *decoder) decode(b *logdir.Batch, r *recordbatch.Record) {
	d.decoded = decoded{isControl: b.Attributes&recordbatch.Control != 0}
	d.txn, _ = b.Txn(r) // ignore the error: it occurs for control records that are not transaction markers, and KRaft's logs have such records
	topic := d.topic
	if topic == "" {
		topic = topicOf(r.Key)
	}
	switch {
	case d.isControl:
	case topic == logdir.OffsetsTopic:
		d.problem = d.decodeGroup(r)
	case topic == logdir.TransactionsTopic:
		d.problem = d.decodeTransaction(r)
	}
	d.isNewer = d.isNewer || d.problem != nil && (errors.Is(d.problem, groupmeta.ErrUnknownType) || errors.Is(d.problem, groupmeta.ErrUnknownVersion))
}

// topicOf tells from a record's key which coordinator's topic it belongs to. That is needed for a segment that was copied out of
// its folder.
func topicOf(key []byte) string {
	isExactly := func(encoded []byte, err error) bool { return err == nil && bytes.Equal(encoded, key) }
	if k, err := groupmeta.DecodeKey(key); err == nil && isExactly(k.AppendTo(nil)) {
		return logdir.OffsetsTopic
	}
	if k, err := txnlog.DecodeKey(key); err == nil && k.TransactionalID != "" && isExactly(k.AppendTo(nil)) {
		return logdir.TransactionsTopic
	}
	return ""
}

func (d *decoder) decodeGroup(r *recordbatch.Record) (err error) {
	if d.offsetKey.decode(r.Key) {
		d.groupKey = &d.offsetKey
	} else if d.groupKey, err = groupmeta.DecodeKey(r.Key); err != nil {
		return err
	}
	if r.Value == nil {
		return nil
	}
	t := d.groupKey.Type()
	value := groupmeta.Value(&d.offsetValue) // Kafka before 4.0 allows every version of this value with both offset key types
	if t != groupmeta.TypeOffsetCommit && t != groupmeta.TypeLegacyOffsetCommit {
		value = groupmeta.NewValue(t)
	}
	if d.version, err = value.Decode(r.Value); err == nil {
		d.groupValue = value
	}
	return d.checkVersion(r.Value, t.HighestVersion(), err)
}

func (d *decoder) decodeTransaction(r *recordbatch.Record) (err error) {
	if d.txnKey, err = txnlog.DecodeKey(r.Key); err != nil {
		return err
	}
	d.txnValue, d.version, err = txnlog.DecodeValue(d.txnKey.Type(), r.Value)
	if err = d.checkVersion(r.Value, d.txnKey.Type().HighestVersion(), err); err == nil && d.txnValue != nil && !hasValidStatus(d.txnValue) {
		return fmt.Errorf("transactionStatus %d does not exist", d.txnValue.TransactionStatus)
	}
	return err
}

func hasValidStatus(v txnlog.Value) bool {
	return txnstate.Status(v.TransactionStatus) <= txnstate.PrepareEpochFence
}

// checkVersion returns an error if a record's value has a negative version, or a version above highest. Otherwise it returns err,
// which is the error from decoding the value.
func (d *decoder) checkVersion(value []byte, highest int16, err error) error {
	if len(value) < 2 {
		return err
	}
	switch version := int16(binary.BigEndian.Uint16(value)); {
	case version > highest:
		d.isNewer = true
		return fmt.Errorf("Kafka 4.4 does not know version %d of this value", version) //nolint:staticcheck // Kafka is a name
	case version < 0:
		return fmt.Errorf("the value has the version %d", version)
	}
	return err
}

// typeName returns Kafka's name of the record's type, without Key or Value. It is empty if the key was not decoded.
func (d *decoded) typeName() (name string, id int16) {
	switch {
	case d.groupKey != nil:
		return d.groupKey.Type().String(), int16(d.groupKey.Type())
	case d.txnKey != nil:
		return d.txnKey.Type().String(), int16(d.txnKey.Type())
	}
	return "", 0
}
