package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
)

var segmentsFlag = flag.String("segments", "", "a folder with sets of segments and their expected.json, instead of the fixtures")

type object = map[string]any

// segmentSet contains the folders of a real broker, and what Kafka's own tools have said about them.
type segmentSet struct {
	folder     string
	Partitions map[string]struct {
		Dump map[string]struct{ Batches []object }
	}
	Admin json.RawMessage

	groups map[string]struct {
		Offsets map[string]*struct {
			Offset      int64
			LeaderEpoch *int32
			Metadata    string
		}
	}
	cases []struct { // instead of groups, if each partition has one odd record
		Topic        string
		Partition    int
		AfterRestart map[string]struct {
			ID      string
			Offsets *string
			Listed  *string
		}
	}
}

func decodeAll[T any](t *testing.T, text []byte) (all []T) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	for d.UseNumber(); ; {
		var v T
		if err := d.Decode(&v); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, v)
	}
}

func copySegments(t testing.TB, to string) {
	sets, err := fs.Sub(recordtest.Fixtures(t), "segments")
	if err := errors.Join(err, os.CopyFS(to, sets)); err != nil {
		t.Fatal(err)
	}
}

func eachSegmentSet(t *testing.T, test func(*testing.T, *segmentSet)) {
	root := *segmentsFlag
	if root == "" {
		root = t.TempDir()
		copySegments(t, root)
	}
	for _, name := range recordtest.Glob(t, os.DirFS(root), "*/expected.json") {
		t.Run(filepath.Dir(name), func(t *testing.T) {
			text, _ := os.ReadFile(filepath.Join(root, name))
			s := decodeAll[segmentSet](t, text)[0]
			s.folder = filepath.Join(root, filepath.Dir(name))
			if json.Unmarshal(s.Admin, &s.cases) != nil {
				if err := json.Unmarshal(decodeAll[map[string]json.RawMessage](t, s.Admin)[0]["groups"], &s.groups); err != nil {
					t.Fatal(err)
				}
			}
			test(t, &s)
		})
	}
}

// output runs kcoord, and returns stdout and the exit code.
func output(t *testing.T, args ...string) ([]byte, int) {
	cmd := exec.Command("kcoord", args...)
	cmd.Stderr = t.Output()
	out, _ := cmd.Output()
	return out, cmd.ProcessState.ExitCode()
}

// compareFields compares the fields that Kafka has printed. The map names has kcoord's name for each.
func compareFields(t *testing.T, got, kafka object, names map[string]string) {
	t.Helper()
	for theirs, ours := range names {
		if want, ok := kafka[theirs]; ok && !reflect.DeepEqual(got[ours], want) {
			t.Fatalf("%s is %v, but Kafka's %s is %v, in %v", ours, got[ours], theirs, want, got)
		}
	}
}

func TestDumpAgreesWithKafka(t *testing.T) {
	eachSegmentSet(t, func(t *testing.T, s *segmentSet) {
		out, code := output(t, "log", "dump", s.folder, "--batches", "-o", "json")
		byFile := map[any][]object{}
		for _, line := range decodeAll[object](t, out) {
			byFile[line["file"]] = append(byFile[line["file"]], line)
		}
		for partition, p := range s.Partitions {
			for name, dump := range p.Dump {
				file := filepath.Join(s.folder, partition, name)
				next := func() (line object) {
					if len(byFile[file]) == 0 {
						t.Fatalf("lines of %s are missing", file)
					}
					line, byFile[file] = byFile[file][0], byFile[file][1:]
					if len(byFile[file]) == 0 {
						delete(byFile, file)
					}
					return line
				}
				for _, batch := range dump.Batches {
					compareFields(t, next(), batch, map[string]string{
						"offset": "last_offset", "baseOffset": "base_offset", "lastOffset": "last_offset", "count": "count", "baseSequence": "base_sequence",
						"producerId": "producer_id", "producerEpoch": "producer_epoch", "partitionLeaderEpoch": "leader_epoch", "isTransactional": "transactional",
						"isControl": "control", "position": "position", "CreateTime": "max_timestamp", "size": "size", "magic": "magic",
						"compresscodec": "compression", "crc": "crc",
					})
					records, _ := batch["records"].([]any)
					for _, record := range records {
						compareRecord(t, next(), record.(object))
					}
				}
			}
		}
		if code != 0 || len(byFile) > 0 {
			t.Fatalf("exit code %d; more lines than Kafka's in %v", code, slices.Collect(maps.Keys(byFile)))
		}
	})
}

func compareRecord(t *testing.T, got, kafka object) {
	t.Helper()
	want := maps.Clone(kafka)
	switch key := kafka["key"].(type) {
	case string: // Kafka's error
		if got["problem"] == nil {
			t.Fatalf("no problem in %v, but Kafka says: %s", got, key)
		}
		delete(want, "key")
	case object:
		want["key"], want["type"], want["payload"] = key["data"], json.Number(key["type"].(string)), nil
		if payload, ok := kafka["payload"].(object); ok {
			want["payload"], want["version"] = payload["data"], json.Number(payload["version"].(string))
		}
	}
	compareFields(t, got, want, map[string]string{
		"offset": "offset", "CreateTime": "timestamp", "NoTimestampType": "timestamp", "endTxnMarker": "marker", "coordinatorEpoch": "coordinator_epoch",
		"key": "key", "type": "key_type", "version": "version", "payload": "value",
	})
}

// eachRecord calls visit for each record of Kafka's dump, except for markers.
func (s *segmentSet) eachRecord(visit func(topic string, record object)) {
	for partition, p := range s.Partitions {
		for _, dump := range p.Dump {
			for _, batch := range dump.Batches {
				records, _ := batch["records"].([]any)
				for _, record := range records {
					if batch["isControl"] != true {
						visit(partition[:strings.LastIndex(partition, "-")], record.(object))
					}
				}
			}
		}
	}
}

func TestVerifyAgreesWithKafka(t *testing.T) {
	eachSegmentSet(t, func(t *testing.T, s *segmentSet) {
		want := 0
		s.eachRecord(func(_ string, r object) {
			payload, _ := r["payload"].(object)
			data, _ := payload["data"].(object)
			if _, isError := r["key"].(string); isError || strings.Contains(fmt.Sprint(data["transactionStatus"]), "99") {
				want++
			}
		})
		out, code := output(t, "log", "verify", s.folder, "-o", "json")
		got := decodeAll[struct{ Damaged, Unknown, Torn []object }](t, out)[0]
		if len(got.Damaged)+len(got.Unknown) != want || len(got.Torn) > 0 || code != min(len(got.Damaged), 1) {
			t.Fatalf("Kafka cannot decode %d records; exit code %d: %s", want, code, out)
		}
	})
}

var offsetOfCase = regexp.MustCompile(`([\w.-]+)=OffsetAndMetadata\{offset=(\d+), leaderEpoch=(\w+), metadata='([^']*)'`)

func TestImportAgreesWithKafka(t *testing.T) {
	eachSegmentSet(t, func(t *testing.T, s *segmentSet) {
		var got, want []string
		line := func(group, partition string, offset int64, epoch *int32, metadata string) string {
			text, _ := json.Marshal(epoch)
			return fmt.Sprintf("%s %s %d %s %s", group, partition, offset, text, metadata)
		}
		for id, g := range s.groups {
			for partition, o := range g.Offsets {
				if o != nil {
					want = append(want, line(id, partition, o.Offset, o.LeaderEpoch, o.Metadata))
				}
			}
		}
		out, _ := output(t, "offsets", "import", "--from", s.folder, "--dry-run", "--admin", "127.0.0.1:1", "-o", "json")
		for _, plan := range decodeAll[struct {
			Group   string
			Changes []struct {
				Topic, Metadata string
				Partition, New  int64
				LeaderEpoch     *int32 `json:"leader_epoch"`
			}
		}](t, out) {
			for _, c := range plan.Changes {
				got = append(got, line(plan.Group, fmt.Sprint(c.Topic, "-", c.Partition), c.New, c.LeaderEpoch, c.Metadata))
			}
		}
		for _, c := range s.cases {
			for _, name := range c.AfterRestart {
				if name.Offsets != nil {
					for _, m := range offsetOfCase.FindAllStringSubmatch(*name.Offsets, -1) {
						want = append(want, name.ID+" "+strings.Join(m[1:], " "))
					}
				}
			}
		}
		if s.cases != nil { // kcoord also rescues the groups in the partitions that Kafka cannot load
			got = slices.DeleteFunc(got, func(line string) bool { return !slices.Contains(want, line) })
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) || len(want) == 0 {
			t.Fatalf("imported:\n%s\nKafka has:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

type rollbackReport struct {
	Records int
	Losses  []struct {
		What, Outcome string
		Records       int
	}
	FailedPartitions []struct{ Names []string } `json:"failed_partitions"`
}

func reportOf(t *testing.T, s *segmentSet, release string) rollbackReport {
	out, code := output(t, "downgrade", "--to", release, "--source", s.folder, "-o", "json")
	r := decodeAll[rollbackReport](t, out)[0]
	if code != 3 { // the verdict for a folder is at best unknown
		t.Fatalf("exit code %d with the losses %v", code, r.Losses)
	}
	return r
}

func TestRollbackReportAgreesWithKafka(t *testing.T) {
	eachSegmentSet(t, func(t *testing.T, s *segmentSet) {
		if s.cases != nil {
			checkLostNames(t, s)
			return
		}
		// Kafka 3.4.0 knows the three oldest types of records, without their flexible versions.
		all, tooNew := 0, 0
		s.eachRecord(func(topic string, r object) {
			payload, _ := r["payload"].(object)
			version, _ := payload["version"].(string)
			isOldType := slices.Contains([]any{"0", "1", "2"}, r["key"].(object)["type"])
			all++
			if !isOldType || version == "4" || topic == "__transaction_state" && version == "1" {
				tooNew++
			}
		})
		r, stopping := reportOf(t, s, "3.4.0"), 0
		for _, l := range r.Losses {
			if strings.HasPrefix(l.Outcome, "partition") {
				stopping += l.Records
			}
		}
		if r.Records != all || stopping != tooNew || (len(r.FailedPartitions) > 0) != (tooNew > 0) {
			t.Fatalf("%d of %d records stop the load, want %d of %d", stopping, r.Records, tooNew, all)
		}
		if r := reportOf(t, s, "3.4.1"); len(r.FailedPartitions) > 0 {
			t.Fatalf("with KIP-915, these partitions fail: %v", r.FailedPartitions)
		}
	})
}

// checkLostNames compares the report for the set's own release with the names that this release has lost in a restart.
func checkLostNames(t *testing.T, s *segmentSet) {
	var lost []string
	for _, p := range reportOf(t, s, regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(filepath.Base(s.folder))).FailedPartitions {
		lost = append(lost, strings.Join(p.Names, " "))
	}
	var want []string
	for _, c := range s.cases {
		before, target, after := c.AfterRestart["before"], c.AfterRestart["target"], c.AfterRestart["after"]
		switch {
		case after.Listed != nil, after.Offsets != nil && *after.Offsets != "{}":
		case before.Listed != nil:
			want = append(want, after.ID+" "+target.ID)
		default:
			want = append(want, after.ID+" "+before.ID+" "+target.ID)
		}
	}
	if !slices.Equal(lost, want) {
		t.Fatalf("the report loses %q, and Kafka has lost %q", lost, want)
	}
}
