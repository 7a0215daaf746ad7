package logdir

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/coordinator"
)

func TestFilesOfTheCleaner(t *testing.T) {
	old0, old2, cleaned := slices.Concat(batchOf(0, 0, "a"), batchOf(1, 0, "b")), batchOf(2, 0, "c"), slices.Concat(batchOf(1, 0, "B"), batchOf(2, 0, "C"))
	for _, tc := range []struct {
		phase string
		files map[string][]byte
		want  string
	}{
		{"writing", map[string][]byte{nameOf(0, ""): old0, nameOf(2, ""): old2, nameOf(0, ".cleaned"): cleaned[:80]}, "abcd"},
		{"renaming to .swap", map[string][]byte{nameOf(0, ""): old0, nameOf(2, ""): old2, nameOf(0, ".cleaned"): nil, nameOf(2, ".swap"): cleaned[69:]}, "abcd"},
		{"renamed to .swap", map[string][]byte{nameOf(0, ""): old0, nameOf(2, ""): old2, nameOf(0, ".swap"): cleaned}, "BCd"},
		{"renaming to .deleted", map[string][]byte{nameOf(0, ".deleted"): old0, nameOf(2, ""): old2, nameOf(0, ".swap"): cleaned}, "BCd"},
		{"done", map[string][]byte{nameOf(0, ".deleted"): old0, nameOf(2, ".deleted"): old2, nameOf(0, ""): cleaned}, "BCd"},
	} {
		folder := t.TempDir()
		tc.files[nameOf(3, "")] = batchOf(3, 0, "d")
		for name, data := range tc.files {
			write(t, filepath.Join(folder, name), data)
		}
		if got := readAll(t, folder); strings.Join(got.values, "") != tc.want || got.damaged != nil {
			t.Errorf("%s: read %v, want %s; damaged %v", tc.phase, got.values, tc.want, got.damaged)
		}
	}
}

const someID = ".0123456789abcdef0123456789abcdef"

// replicasIn returns the folders of each partition of the topic t, in the order of Replicas.
func replicasIn(t *testing.T, root string) (string, error) {
	t.Chdir(root)
	logs, err := Find([]string{".", root}, "t")
	if err != nil {
		return "", err
	}
	partitions, err := new(Reader).Replicas(t.Context(), logs, "t")
	var all [][]string
	for _, p := range partitions {
		var paths []string
		for _, r := range p {
			paths = append(paths, strings.ReplaceAll(r.Path, someID, ""))
		}
		all = append(all, paths)
	}
	return fmt.Sprint(all), err
}

func TestMostRecentReplicaIsFirst(t *testing.T) {
	root := t.TempDir()
	for path, data := range map[string][]byte{
		// The epoch counts before the length.
		"a/t-0/" + nameOf(0, ""): batchOf(9, 1, "x"), "b/t-0/" + nameOf(0, ""): batchOf(5, 2, "x"),
		// The length is an offset, and no number of bytes. A torn batch does not count.
		"a/t-1/" + nameOf(0, ""): slices.Concat(batchOf(4, 1, "a long value"), batchOf(7, 2, "x")[:65]), "b/t-1/" + nameOf(0, ""): batchOf(5, 1, "x"),
		// An empty last segment hides no epoch.
		"a/t-2/" + nameOf(0, ""): batchOf(9, 1, "x"), "b/t-2/" + nameOf(0, ""): batchOf(5, 2, "x"), "b/t-2/" + nameOf(6, ""): nil,
		// A leader that has written nothing is more recent than its predecessor's tail.
		"a/t-3/" + nameOf(0, ""): batchOf(9, 1, "x"), "b/t-3/" + nameOf(0, ""): batchOf(5, 1, "x"), "b/t-3/leader-epoch-checkpoint": []byte("0\n2\n1 0\n2 6\n"),
		// But not if it has lost batches before its epoch.
		"a/t-4/" + nameOf(0, ""): batchOf(9, 1, "x"), "b/t-4/" + nameOf(0, ""): batchOf(5, 1, "x"), "b/t-4/leader-epoch-checkpoint": []byte("0\n2\n1 0\n2 8\n"),
		// Folders that a broker has set aside.
		"a/t-5" + someID + "-delete/" + nameOf(0, ""): batchOf(9, 9, "x"), "b/t-5" + someID + "-future/" + nameOf(0, ""): batchOf(9, 9, "x"),
		"a/t-5" + someID + "-stray/" + nameOf(0, ""): batchOf(9, 9, "x"), "b/t-5/" + nameOf(0, ""): nil,
		"a/t-10" + someID + "-stray/" + nameOf(0, ""): nil,
		// Other folders.
		"a/other-0/" + nameOf(0, ""): nil, "a/.snapshot/t-0/" + nameOf(0, ""): nil, "a/t-11/partition.metadata": nil,
	} {
		write(t, filepath.Join(root, path), data)
	}
	if err := os.Symlink(root, filepath.Join(root, "b", "loop")); err != nil {
		t.Fatal(err)
	}
	const want = "[[b/t-0 a/t-0] [b/t-1 a/t-1] [b/t-2 a/t-2] [b/t-3 a/t-3] [a/t-4 b/t-4] [b/t-5] [a/t-10-stray]]"
	if got, err := replicasIn(t, root); got != want || err != nil {
		t.Fatalf("got %s, want %s: %v", got, want, err)
	}

	write(t, filepath.Join(root, "a/t-0/partition.metadata"), []byte("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ"))
	write(t, filepath.Join(root, "b/t-1/partition.metadata"), []byte("version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAg"))
	if _, err := replicasIn(t, root); err == nil || !strings.HasPrefix(err.Error(), "a/t-0 and b/t-1 have different topic ids") {
		t.Fatal(err)
	}
}

func TestUnfinishedCopyWithoutOriginal(t *testing.T) {
	root, alone := t.TempDir(), "t-1"+someID+"-future"
	for _, folder := range []string{"t-0", "t-0" + someID + "-future", alone, "other-0" + someID + "-future"} {
		write(t, filepath.Join(root, folder, nameOf(0, "")), nil)
	}
	alone = filepath.Join(root, alone)
	if _, got, err := FindWithUnfinished([]string{root}, "t"); err != nil || len(got) != 1 || got[0].Path != alone {
		t.Errorf("got %v: %v", got, err)
	}
	if _, got, err := FindWithUnfinished([]string{root, alone}, "t"); err != nil || len(got) != 0 {
		t.Errorf("with the copy's path, got %v: %v", got, err)
	}
}

func TestCensusFindsMissingPartitions(t *testing.T) {
	for _, tc := range []struct {
		partitions, groups int
		found              []int32
		missing            int
	}{
		{50, 0, []int32{0, 1}, 48}, {50, 60, []int32{3}, 49}, {12, 200, []int32{0, 1, 2, 3, 4, 5}, 6},
		{200, 2000, []int32{0, 1, 7}, 197}, {1, 30, []int32{0}, 0}, {3, 2, []int32{0, 1, 2}, 0},
	} {
		var c Census
		var found []Partition
		for _, p := range tc.found {
			found = append(found, Partition{{Log: Log{Partition: p}}})
		}
		for i := range tc.groups {
			name := fmt.Sprint("group-", i)
			if p := int32(coordinator.ShardOf(name, tc.partitions)); slices.Contains(tc.found, p) {
				c.Add(name, p)
			}
		}
		if count := c.Partitions(found); count != tc.partitions || len(Missing(found, count)) != tc.missing {
			t.Errorf("%+v: counted %d, and misses %v", tc, count, Missing(found, count))
		}
	}
}

func TestTopicOfSingleSegment(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "orders-0/00000000000000000000.index")
	for folder, want := range map[string]string{"orders-0": "orders", "ticket-4711": "", OffsetsTopic + "-3": OffsetsTopic} {
		path := filepath.Join(folder, nameOf(0, ""))
		write(t, path)
		if logs, err := Find([]string{path}); err != nil || logs[0].Topic != want {
			t.Errorf("%s: found %+v, want the topic %q: %v", path, logs, want, err)
		}
	}
}

func TestSegmentThatCannotBeOpened(t *testing.T) {
	t.Chdir(t.TempDir())
	err := new(Reader).Read(t.Context(), Log{Segments: []Segment{{Path: "gone.log"}}}, nil)
	if err == nil || !strings.HasPrefix(err.Error(), "cannot read gone.log: ") {
		t.Fatal(err)
	}
}
