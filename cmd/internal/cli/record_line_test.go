package cli

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/groupmeta"
)

func TestRecordLineHasStoredBytesAndUnknownTags(t *testing.T) {
	var none groupmeta.UnknownTags
	group := groupmeta.GroupMetadataValue{
		Members:     []groupmeta.MemberMetadata{{}, {UnknownTags: none.Append(7, []byte{0xab})}},
		UnknownTags: none.Append(99, []byte("hi")),
	}
	stored, err := group.AppendTo(nil, 4)
	if err != nil {
		t.Fatal(err)
	}
	stored = append(stored, 0xff) // encoding the value again would lose this byte
	l := NewRecordLine(&adminpb.StoredRecord{Key: []byte{0, 2, 0, 1, 'g'}, Value: stored}, false)
	want := []UnknownTag{{"json.members[1]", 7, "ab"}, {"json", 99, "6869"}}
	if l.Error != "" || *l.Version != 4 || l.Hex != hex.EncodeToString(stored) || !slices.Equal(l.UnknownTags, want) {
		t.Errorf("the line is %+v", l)
	}
}

func TestRecordLineWithoutValue(t *testing.T) {
	l := NewRecordLine(&adminpb.StoredRecord{Key: []byte{0, 2, 0, 1, 'g'}}, false)
	if l.Error == "" || l.Type != "GroupMetadataValue" {
		t.Errorf("an empty value is damaged, but its line is %+v", l)
	}
}
