package cli

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/txnlog"
)

// RecordLine is a line of kcoord record list. It begins with the output of kcoord record decode, and is also valid input
// for that command.
type RecordLine struct {
	Error   string          `json:"error,omitempty"`
	Type    string          `json:"type"`
	Version *int16          `json:"version,omitempty"`
	JSON    json.RawMessage `json:"json,omitempty"`
	Hex     string          `json:"hex"` // the stored bytes

	Key         string           `json:"key"`
	KeyJSON     json.RawMessage  `json:"key_json,omitempty"`
	UnknownTags []UnknownTag     `json:"unknown_tags,omitempty"`
	LogOffset   int64            `json:"log_offset"`
	TimestampMs int64            `json:"timestamp_ms"`
	Pending     *PendingProducer `json:"pending,omitempty"`
}

// UnknownTag is a tagged field that the schema lacks. Kafka's JSON of a record leaves these out.
type UnknownTag struct {
	In  string `json:"in"` // a path such as json.members[0]
	Tag uint32 `json:"tag"`
	Hex string `json:"hex"`
}

// PendingProducer is the producer whose open transaction has written a record.
type PendingProducer struct {
	ID    int64 `json:"producer_id"`
	Epoch int32 `json:"producer_epoch"`
}

// NewRecordLine decodes a record. If it is unreadable, the line has an Error.
func NewRecordLine(r *adminpb.StoredRecord, isTxn bool) *RecordLine {
	l := &RecordLine{Hex: hex.EncodeToString(r.Value), Key: hex.EncodeToString(r.Key), LogOffset: r.LogOffset, TimestampMs: r.TimestampMs}
	if r.Pending {
		l.Pending = &PendingProducer{r.ProducerId, r.ProducerEpoch}
	}
	decodeKey := l.decodeGroupKey
	if isTxn {
		decodeKey = l.decodeTxnKey
	}
	value, err := decodeKey(r.Key)
	if err != nil {
		l.Error = err.Error()
		return l
	}
	version, err := value.Decode(r.Value)
	if err != nil {
		l.Error = err.Error()
		return l
	}
	l.Version, l.JSON = &version, value.AppendJSON(nil, version)
	l.addUnknownTags("json", reflect.ValueOf(value))
	return l
}

type recordValue interface {
	Decode(b []byte) (version int16, err error)
	AppendJSON(dst []byte, version int16) []byte
}

// decodeGroupKey sets Type and KeyJSON, and returns an empty value of that type.
func (l *RecordLine) decodeGroupKey(b []byte) (recordValue, error) {
	t, err := groupmeta.TypeOfKey(b)
	if err != nil {
		return nil, err
	}
	l.Type = t.ValueName()
	key, err := groupmeta.DecodeKey(b)
	if err != nil {
		return nil, err
	}
	l.KeyJSON = key.AppendJSON(nil)
	return groupmeta.NewValue(t), nil
}

// decodeTxnKey is decodeGroupKey for a transactional id.
func (l *RecordLine) decodeTxnKey(b []byte) (recordValue, error) {
	key, err := txnlog.DecodeKey(b)
	if err != nil {
		return nil, err
	}
	l.Type, l.KeyJSON = key.Type().ValueName(), key.AppendJSON(nil)
	return txnlog.NewValue(key.Type()), nil
}

// addUnknownTags collects the unknown tags of a generated struct, and of all structs in it.
func (l *RecordLine) addUnknownTags(path string, v reflect.Value) {
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct {
		for i := range v.Len() {
			l.addUnknownTags(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	}
	if v.Kind() != reflect.Struct {
		return
	}
	for i := range v.NumField() {
		tags, isTags := v.Field(i).Interface().(groupmeta.UnknownTags)
		if !isTags {
			name := v.Type().Field(i).Name
			l.addUnknownTags(path+"."+strings.ToLower(name[:1])+name[1:], v.Field(i))
			continue
		}
		for tag, content := range tags.All() {
			l.UnknownTags = append(l.UnknownTags, UnknownTag{In: path, Tag: tag, Hex: hex.EncodeToString([]byte(content))})
		}
	}
}
