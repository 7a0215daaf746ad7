package admin

import (
	"time"
	"unicode/utf8"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// These functions convert the values that several services share.

// validText makes a text fit for protobuf, which only accepts UTF-8.
func validText(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return recordbin.JavaString([]byte(s))
}

func validTexts(all []string) (out []string) {
	for _, s := range all {
		out = append(out, validText(s))
	}
	return out
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return validText(err.Error())
}

func millis(at time.Time) *int64 {
	if at.IsZero() {
		return nil
	}
	n := at.UnixMilli()
	return &n
}

// unlessZero returns nil for the zero value.
func unlessZero[T comparable](value T) *T {
	var zero T
	if value == zero {
		return nil
	}
	return new(value)
}

func selectionOf(topics []*adminpb.TopicPartitions) (s inspect.Selection) {
	for _, t := range topics {
		s = append(s, entity.TopicPartitions{Topic: t.GetTopic(), Partitions: t.GetPartitions()})
	}
	return s
}

func topicMessages(topics []entity.TopicPartitions) (all []*adminpb.TopicPartitions) {
	for _, t := range topics {
		all = append(all, &adminpb.TopicPartitions{Topic: validText(t.Topic), Partitions: t.Partitions})
	}
	return all
}
