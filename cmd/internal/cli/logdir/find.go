package logdir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// The topics of Kafka's coordinators.
const (
	OffsetsTopic      = "__consumer_offsets"
	TransactionsTopic = "__transaction_state"
)

// maxDepth is how far below a given folder Find looks for partitions.
const maxDepth = 5

// Log is a partition's folder, or a single segment.
type Log struct {
	Path      string
	Topic     string // empty if the folder's name is not that of a partition
	Partition int32
	Segments  []Segment // in the order of their offsets

	suffix string // the folder's suffix "delete", "future" or "stray"; empty for an ordinary replica
	isFile bool
}

// Size returns the bytes of all segments.
func (l *Log) Size() (n int64) {
	for _, s := range l.Segments {
		n += s.Size
	}
	return n
}

var partitionName = regexp.MustCompile(`^(.+)-(\d{1,9})(?:\.[0-9a-f]{32}-(delete|future|stray))?$`)

// newLog derives the partition from the name of a folder.
func newLog(path, folder string) Log {
	l := Log{Path: path}
	if absolute, err := filepath.Abs(folder); err == nil { // the folder may be "."
		folder = absolute
	}
	if m := partitionName.FindStringSubmatch(filepath.Base(folder)); m != nil {
		partition, _ := strconv.Atoi(m[2])
		l.Topic, l.Partition, l.suffix = m[1], int32(partition), m[3]
	}
	return l
}

// Find returns the logs in some paths. A path is a segment, a partition's folder, or a folder above partitions. With
// topics, Find returns only their logs, and those whose topic is not known.
//
// Find leaves out folders that the broker is about to delete, and unfinished copies to another disk, unless a path names
// them.
func Find(paths []string, topics ...string) ([]Log, error) {
	logs, _, err := FindWithUnfinished(paths, topics...)
	return logs, err
}

// FindWithUnfinished is like Find. It also returns the partitions for which it has found only an unfinished copy from another
// disk. These results list no segments.
func FindWithUnfinished(paths []string, topics ...string) (logs, unfinished []Log, err error) {
	f := finder{topics: topics, seen: map[string]bool{}}
	for _, path := range paths {
		info, err := os.Stat(path)
		before := len(f.logs)
		switch {
		case err != nil:
		case info.IsDir():
			err = f.walk(path, 0)
		default:
			err = f.addFile(path, info)
		}
		if err != nil {
			return nil, nil, explain(err)
		}
		slices.SortStableFunc(f.logs[before:], func(a, b Log) int {
			return cmp.Or(cmp.Compare(filepath.Dir(a.Path), filepath.Dir(b.Path)), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	return f.logs, slices.DeleteFunc(f.unfinished, func(u Log) bool {
		return slices.ContainsFunc(f.logs, func(l Log) bool { return l.Topic == u.Topic && l.Partition == u.Partition })
	}), nil
}

// explain rewords the error of a file or folder that cannot be opened.
func explain(err error) error {
	switch pe, ok := errors.AsType[*fs.PathError](err); {
	case !ok:
		return err
	case errors.Is(err, fs.ErrPermission):
		return usererror.Errorf("cannot read %s: %w: run the command as the broker's user", pe.Path, pe.Err)
	default:
		return usererror.Errorf("cannot read %s: %w", pe.Path, pe.Err)
	}
}

type finder struct {
	topics []string
	seen   map[string]bool // the visited folders, with symbolic links resolved
	logs   []Log

	unfinished []Log // copies to another disk that were left out
}

func (f *finder) wants(topic string) bool {
	return len(f.topics) == 0 || topic == "" || slices.Contains(f.topics, topic)
}

var otherFiles = regexp.MustCompile(`\.(index|timeindex|txnindex|snapshot|metadata|properties)(\.\w+)?$|-checkpoint$`)

func (f *finder) addFile(path string, info fs.FileInfo) error {
	if !info.Mode().IsRegular() || otherFiles.MatchString(info.Name()) {
		return usererror.Errorf("%s is not a segment: name a file such as 00000000000000000000.log, or its folder", path)
	}
	l := newLog(path, filepath.Dir(path))
	// Do not trust the folder's name alone: ticket-4711 looks like a partition too. In a real partition's folder, a segment has
	// an index file next to it.
	if _, err := os.Stat(strings.TrimSuffix(path, ".log") + ".index"); err != nil && l.Topic != OffsetsTopic && l.Topic != TransactionsTopic {
		l.Topic = ""
	}
	if f.wants(l.Topic) {
		l.Segments, l.isFile = []Segment{{Path: path, Base: baseOf(info.Name()), Size: info.Size()}}, true
		f.logs = append(f.logs, l)
	}
	return nil
}

func (f *finder) walk(folder string, depth int) error {
	resolved, err := filepath.EvalSymlinks(folder)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	l := newLog(folder, folder)
	if depth > 0 && l.suffix == "future" && f.wants(l.Topic) {
		f.unfinished = append(f.unfinished, l)
	}
	if err != nil || f.seen[resolved] || depth > 0 && (l.suffix == "delete" || l.suffix == "future") {
		return err
	}
	f.seen[resolved] = true
	entries, err := os.ReadDir(folder)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return segmentName.MatchString(e.Name()) }) {
		if !f.wants(l.Topic) {
			return nil
		}
		l.Segments, err = listSegments(folder, entries)
		f.logs = append(f.logs, l)
		return err
	}
	for _, e := range entries {
		if depth == maxDepth || e.Name() == "lost+found" || strings.HasPrefix(e.Name(), ".") { // file systems keep their snapshots in hidden folders
			continue
		}
		path := filepath.Join(folder, e.Name())
		if info, err := os.Stat(path); e.IsDir() || err == nil && info.IsDir() {
			if err := f.walk(path, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}
