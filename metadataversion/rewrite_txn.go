package metadataversion

import (
	"errors"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/txnlog"
)

func (rw *Rewriter) transaction(dst []byte, key, value []byte) Result {
	k, err := txnlog.DecodeKey(key)
	switch {
	case errors.Is(err, txnlog.ErrUnknownType) && rw.reader.unknownType[TransactionsLog] == Skipped:
		return Result{}
	case errors.Is(err, txnlog.ErrUnknownType):
		return remove(WholeRecord, value, nil)
	case rw.reader.highest[TransactionLog] == None:
		return remove(WholeRecord, value, errNoTransactions)
	case err != nil:
		return remove(Damaged, value, err)
	case value == nil:
		return Result{}
	}
	v, version, err := txnlog.DecodeValue(k.Type(), value)
	if err == nil {
		err = checkValue(v, rw.reader.fields)
	}
	if err != nil {
		return remove(Damaged, value, err)
	}
	to := recordbin.Nearest(version, rw.reader.highest[TransactionLog])
	known := rw.reader.fields
	if to < 1 {
		known = 0
	}
	lost := strip(v, known)
	if to < 1 {
		lost |= stripUnknown(v)
	}
	return reencode(dst, value, v, version, to, to >= 1, lost)
}

// strip removes each tagged field that is not in the set known. It returns the removed fields that had a value. These count as
// lost even if the downgrade's target release would ignore them, because transactions need each of them for correct results.
func strip(v txnlog.Value, known Fields) Fields {
	var lost Fields
	if known&PreviousProducerID == 0 && v.PreviousProducerID != -1 {
		// Until the producer id changes, Kafka sets PreviousProducerID to the current producer id. Removing that value loses
		// nothing.
		lost, v.PreviousProducerID = lost|fieldIf(v.PreviousProducerID != v.ProducerID, PreviousProducerID), -1
	}
	if known&NextProducerID == 0 && v.NextProducerID != -1 {
		lost, v.NextProducerID = lost|NextProducerID, -1
	}
	if known&NextProducerEpoch == 0 && v.NextProducerEpoch != -1 {
		lost, v.NextProducerEpoch = lost|NextProducerEpoch, -1
	}
	if known&ClientTransactionVersion == 0 && v.ClientTransactionVersion != 0 {
		lost, v.ClientTransactionVersion = lost|ClientTransactionVersion, 0
	}
	return lost
}

// stripUnknown removes the unknown tagged fields, because version 0 cannot hold them.
func stripUnknown(v txnlog.Value) Fields {
	var lost Fields
	if v.UnknownTags != "" {
		lost, v.UnknownTags = UnknownTags, ""
	}
	for i := range v.TransactionPartitions {
		if p := &v.TransactionPartitions[i]; p.UnknownTags != "" {
			lost, p.UnknownTags = lost|UnknownTags, ""
		}
	}
	return lost
}
