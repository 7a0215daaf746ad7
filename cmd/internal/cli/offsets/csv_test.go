package offsets

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestCSVAsSpreadsheetsSaveIt(t *testing.T) {
	for _, text := range []string{
		"orders,0,20\norders,1,7\n\n",
		"\"a,b\",orders,0,020\n\"a,b\",orders,1,7",
		"\ufeffTopic;Partition;Offset\r\n;;\r\norders;0;20\r\n\r\n\"orders\";\"1\";\"7\"\r\n;;\r\n",
		"a,b;orders;0;20;;\ra,b;orders;1;7;;\r",
		"orders,0,20\rorders,1,7\r\n",
		"sep=;\norders; 0; 20\norders ; 1; 7 \n",
		"NEW-OFFSET,PARTITION,TOPIC,GROUP,Why\n20,0,orders,\"a,b\",why not\n7,1,orders,\"a,b\"\n",
		"Offsets before the release,,\r\n,,\r\nTopic,Partition,Offset\r\norders,0,20\r\norders,1,7\r\n",
		"Offsets of \"a,b\"; all topics, by partition\nSaved,2026-09-01,12\n\nTopic\tPartition\tOffset\norders\t0\t20\norders\t1\t7\n",
		"Title\r\rTopic;Partition;Offset\rorders;0;20\rorders;1;7\r",
		",,,\r\n,Topic,Partition,Offset\r\n,orders,0,20\r\n,orders,1,7\r\n",
		";;Title\n;;Topic;;Partition;Offset\n;;orders;;0;20\n;;orders;;1;7\n",
		",orders,0,20\n,orders,1,7\n",
		",,\"a,b\",,orders,0,20\n,,\"a,b\",,orders,1,7\n",
		"\ufeffTopic,Partition,Offset\norders,0,20\n\ufeffTopic,Partition,Offset\norders,1,7\n",
		utf16("orders\t0\t20\r\norders\t1\t7\r\n"),
	} {
		rows, _, err := parseCSV(bytes.NewReader(saveAndRead(t, text)), []string{"a,b"})
		got := ""
		for _, r := range rows {
			got += fmt.Sprintf("%s %s-%d=%d ", r.group, r.topic, r.partition, r.offset)
		}
		if err != nil || got != "a,b orders-0=20 a,b orders-1=7 " {
			t.Errorf("%q is read as %s, %v", text, got, err)
		}
	}
}

func TestCSVIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"\n,,\n":                         "no offsets",
		"group,topic,partition,offset\n": "no offsets",
		"t,0,1\n":                        "name exactly one group",
		"group,topic,partition,lag\n":    "the column offset is missing",
		"t,0\n":                          "line 1 does not have three or four cells",
		"g,t,0,1\ng,t,1,\n":              "line 2: the offset is blank",
		"g,t,0,1\n\ng,t,1,1,234\n":       "line 3 has 5 cells",
		"g;t;0;1\ng;t;1;1,2E+11\n":       `line 2: the offset is "1,2E+11"`,
		"g,t,0,1.234\n":                  "write a whole number",
		"g,t,0,-1\n":                     "must not be negative",
		"g,t,0,1\n,t,1,1\n":              `line 2: the group "" is blank`,
		" ,t,0,1\n":                      `the group " " is blank`,
		"g,t,0,1\n\"g,t,1,1\n":           "line 2",
		"g,t,0,x\ng,t,1,1\n":             `line 1: the offset is "x"`,
		"Title\ng,t,1,1\n":               "line 1 does not have three or four cells",
		"g,t,0,1\ngroup,topic,partition,offset\ng,t,1,1\n":              `line 2: the partition is "partition"`,
		",topic,partition,offset\ng,t,0,1\n":                            "the column 1 is unknown",
		strings.Repeat(",g,t,0,1\n", headBytes/8) + "x,g,t,0,1\n":       "cell 1 belongs to no column",
		`{"group": "g", "offsets": {"t": {"0": 3}}}`:                    "line 1 is not CSV, because a quote is misplaced or missing: use the columns topic",
		"[\n  {\"topic\": \"t\", \"partition\": 0, \"offset\": 3}\n]\n": "use the columns topic",
		"team,topic,partition,offset\n":                                 `the column "team" is unknown`,
	} {
		if _, _, err := parseCSV(strings.NewReader(text), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200q: the error is %v, not %s", text, err, want)
		}
	}
}

func TestIgnoredColumnsAreNamed(t *testing.T) {
	rows, ignored, err := parseCSV(strings.NewReader(",Group,,Topic,Partition,Offset,Offset for 2026,Note\n1,g,,t,0,5,7,\n"), nil)
	if got := strings.Join(ignored, " "); err != nil || len(rows) != 1 || rows[0].offset != 5 || got != `1 "Offset for 2026" "Note"` {
		t.Errorf("got %+v, with the ignored columns %s: %v", rows, got, err)
	}
}

// TestExportedNames checks that no name becomes a formula, and that each one is read back unchanged.
func TestExportedNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id := rapid.StringOfN(rapid.RuneFrom([]rune("a1ü=+-@'\",; \t\r\n\ufeff")), 0, 6, -1).Draw(t, "group")
		plan := &adminpb.OffsetsPlan{Group: id, Changes: []*adminpb.OffsetChange{{Topic: "-t", New: proto.Int64(5)}}}
		text := formatCSV([]*adminpb.OffsetsPlan{plan}, true, func(s string) string { return s })
		cells, err := csv.NewReader(strings.NewReader(text)).Read()
		if err != nil {
			t.Fatal(err)
		}
		for _, cell := range cells {
			if strings.IndexAny(cell, "=+-@ \t\r\n") == 0 {
				t.Fatalf("%q has a formula", text)
			}
		}
		if rows, _, err := parseCSV(strings.NewReader(text), nil); err != nil || len(rows) != 1 || rows[0].group != id || rows[0].topic != "-t" {
			t.Fatalf("%q is read as %+v, %v", text, rows, err)
		}
	})
}
