package logs

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

func (d *decoded) appendKey(dst []byte) []byte {
	if d.groupKey != nil {
		return d.groupKey.AppendJSON(dst)
	}
	return d.txnKey.AppendJSON(dst)
}

func (d *decoded) hasValue() bool { return d.groupValue != nil || d.txnValue != nil }

// appendValue appends the same JSON as kafka-dump-log. Unlike the codecs' JSON, it has the name of a transaction's status,
// and the decoded subscriptions and assignments of consumers.
func (d *decoded) appendValue(dst []byte) []byte {
	from := len(dst)
	if v := d.txnValue; v != nil {
		status := fmt.Sprint(v.TransactionStatus)
		if hasValidStatus(v) {
			status = txnstate.Status(v.TransactionStatus).String()
		}
		dst, _ = replaceField(v.AppendJSON(dst, d.version), from, "transactionStatus", recordbin.AppendJSONString(nil, status))
		return dst
	}
	dst = d.groupValue.AppendJSON(dst, d.version)
	if v, ok := d.groupValue.(*groupmeta.GroupMetadataValue); ok && v.ProtocolType == "consumer" {
		members := bytes.Clone(dst[from:])
		dst = dst[:from]
		for i := range v.Members {
			end := bytes.Index(members, []byte(`,"assignment":"`))
			end += bytes.IndexByte(members[end:], '}')
			dst, from = replaceField(append(dst, members[:end+1]...), from, "subscription", subscriptionJSON(v.Members[i].Subscription))
			dst, from = replaceField(dst, from, "assignment", assignmentJSON(v.Members[i].Assignment))
			members = members[end+1:]
		}
		dst = append(dst, members...)
	}
	return dst
}

// replaceField finds the next JSON field with the given name, starting at the position from. It replaces the field's number or
// base64 string with value, unless value is nil. It returns the text, and the position of the field's end. The search cannot
// match inside a JSON string, because it includes the quotes around the name, and a string has only escaped quotes.
func replaceField(text []byte, from int, name string, value []byte) ([]byte, int) {
	label := `,"` + name + `":`
	start := from + bytes.Index(text[from:], []byte(label)) + len(label)
	end := start + bytes.IndexAny(text[start:], ",}")
	if value == nil {
		return text, end
	}
	return append(text[:start], append(value, text[end:]...)...), start + len(value)
}

type topicPartitions struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions"`
}

// subscriptionJSON returns nil if the bytes are no subscription of the consumer protocol.
func subscriptionJSON(b []byte) []byte {
	var s kmsg.ConsumerMemberMetadata
	if s.ReadFrom(b) != nil {
		return nil
	}
	version := int16(binary.BigEndian.Uint16(b))
	text := fmt.Appendf(nil, `{"topics":%s,"userData":%s`, toJSON(notNil(s.Topics)), toJSON(s.UserData))
	if version >= 1 {
		owned := []topicPartitions{}
		for _, t := range s.OwnedPartitions {
			owned = append(owned, topicPartitions{t.Topic, notNil(t.Partitions)})
		}
		text = fmt.Appendf(text, `,"ownedPartitions":%s`, toJSON(owned))
	}
	if version >= 2 {
		text = fmt.Appendf(text, `,"generationId":%d`, s.Generation)
	}
	if version >= 3 {
		text = fmt.Appendf(text, `,"rackId":%s`, toJSON(s.Rack))
	}
	return append(text, '}')
}

// assignmentJSON returns nil if the bytes are no assignment of the consumer protocol.
func assignmentJSON(b []byte) []byte {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(b) != nil {
		return nil
	}
	assigned := []topicPartitions{}
	for _, t := range a.Topics {
		assigned = append(assigned, topicPartitions{t.Topic, notNil(t.Partitions)})
	}
	return fmt.Appendf(nil, `{"assignedPartitions":%s,"userData":%s}`, toJSON(assigned), toJSON(a.UserData))
}

// notNil makes an empty list appear as [] in JSON.
func notNil[T any](list []T) []T { return append([]T{}, list...) }

func toJSON(v any) []byte {
	text, _ := json.Marshal(v) // lists, texts and numbers cannot fail
	return text
}
