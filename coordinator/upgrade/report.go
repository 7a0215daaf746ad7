package upgrade

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// loss is one line of a report. It describes a record that loses data in the rewrite.
type loss struct {
	Log       string          `json:"log"`
	Partition int32           `json:"partition"`
	Offset    storage.Offset  `json:"offset"`
	Entity    string          `json:"entity,omitempty"` // group or transactional id
	Type      string          `json:"type"`
	Key       json.RawMessage `json:"key"`
	Value     json.RawMessage `json:"value"` // before the rewrite
	Lost      []string        `json:"lost"`
	Action    string          `json:"action"`
	Problem   string          `json:"problem,omitempty"`

	shard storage.ShardID
}

func newLoss(s *Shard, at storage.Offset, rec storage.Record, res metadataversion.Result) loss {
	entity, _ := s.Entity(rec.Key)
	typ, key, value := metadataversion.Describe(s.Log, rec.Key, rec.Value)
	l := loss{
		Log: s.Log.String(), Partition: s.Partition, Offset: at, Entity: entity, Type: typ, Key: key, Value: value,
		Lost: res.Lost.Names(), Action: res.Action.String(), shard: s.ID,
	}
	if res.Problem != nil {
		l.Problem = res.Problem.Error()
	}
	return l
}

// place identifies a record.
type place struct {
	shard storage.ShardID
	at    storage.Offset
}

// report is a file with one line for each record that loses data in a downgrade. The file is created at the first loss. Each
// record is listed once, even if the rewrite is retried or continued by another process.
type report struct {
	path string // "": there is no file, and losses are only counted
	f    *os.File
	size int64 // the total length of the file's complete lines, in bytes
	// reported has the records that the file already lists. The rewrite may visit them again, and must not list them twice.
	reported map[place]bool

	// added has the losses that are not in the file yet, and buf has their lines.
	added []loss
	buf   bytes.Buffer
}

// openReport opens the report of a rewrite. If the file exists, new lines are added to it. openReport recounts the losses from
// the file and updates r, because the counts in the ledger may lack the latest losses. An incomplete line, which a crash may have
// left, is overwritten later.
//
// In a quorum, each leader writes its own file, but the ledger counts the losses of all leaders. So recounting never lowers a
// count.
func openReport(r *Rewrite, shards []*Shard) (*report, error) {
	out := &report{path: r.Report, reported: map[place]bool{}}
	if r.Lost == nil {
		r.Lost = map[string]int64{}
	}
	f, err := os.OpenFile(r.Report, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return out, nil
	}
	if err != nil {
		return nil, err
	}
	listed := map[string]int64{}
	in := bufio.NewReaderSize(f, 1<<16)
	for {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, errors.Join(err, f.Close())
		}
		out.size += int64(len(line))
		var l loss
		if json.Unmarshal(line, &l) != nil {
			continue // not written by kcoord
		}
		count(listed, l)
		shard := shardOf(l, shards)
		if !slices.Contains(r.Done, shard) {
			out.reported[place{shard, l.Offset}] = true
		}
	}
	for what, n := range listed {
		r.Lost[what] = max(r.Lost[what], n)
	}
	out.f = f
	return out, nil
}

func shardOf(l loss, shards []*Shard) storage.ShardID {
	for _, s := range shards {
		if s.Partition == l.Partition && s.Log.String() == l.Log {
			return s.ID
		}
	}
	return -1
}

// add adds a loss, unless the report already contains it. The loss is durable after the next call of sync.
func (r *report) add(l loss) error {
	if r.reported[place{l.shard, l.Offset}] {
		return nil
	}
	r.added = append(r.added, loss{Type: l.Type, Lost: l.Lost, Offset: l.Offset, shard: l.shard}) // without key and value
	if r.path == "" {
		return nil
	}
	e := json.NewEncoder(table.JSON(&r.buf))
	e.SetEscapeHTML(false)
	return e.Encode(l)
}

// sync makes the added losses durable, and counts them.
func (r *report) sync(lost map[string]int64) error {
	if err := r.write(); err != nil {
		return err
	}
	for _, l := range r.added {
		r.reported[place{l.shard, l.Offset}] = true
		count(lost, l)
	}
	r.discard()
	return nil
}

// discard drops the losses that were added since the last sync.
func (r *report) discard() {
	r.added = r.added[:0]
	r.buf.Reset()
}

// forget removes replaced records from r.reported, because the rewrite does not visit them again.
func (r *report) forget(shard storage.ShardID, replaced []machine.Replacement) {
	for i := range replaced {
		delete(r.reported, place{shard, replaced[i].At})
	}
}

// forgetShard forgets which records of a shard the report lists. It is called when the rewrite of the shard is finished.
func (r *report) forgetShard(shard storage.ShardID) {
	maps.DeleteFunc(r.reported, func(p place, _ bool) bool { return p.shard == shard })
}

func count(lost map[string]int64, l loss) {
	for _, what := range l.Lost {
		lost[l.Type+" "+what]++
	}
}

func (r *report) write() error {
	if r.buf.Len() == 0 {
		return nil
	}
	if r.f == nil {
		if err := os.MkdirAll(filepath.Dir(r.path), 0o755); err != nil {
			return err
		}
		f, err := os.OpenFile(r.path, os.O_CREATE|os.O_RDWR, 0o644)
		if err != nil {
			return err
		}
		r.f = f
	}
	// Write at r.size instead of appending. That overwrites an incomplete line, which a full disk may have left.
	if _, err := r.f.WriteAt(r.buf.Bytes(), r.size); err != nil {
		return err
	}
	if err := r.f.Sync(); err != nil {
		return err
	}
	r.size += int64(r.buf.Len())
	return nil
}

// close closes the file, after it has removed any incomplete line from the end.
func (r *report) close() {
	if r.f != nil {
		_ = r.f.Truncate(r.size) // if it fails, the next process overwrites the line
		r.f.Close()
	}
}
