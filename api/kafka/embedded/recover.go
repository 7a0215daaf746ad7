package embedded

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// recoverFolder prepares the broker's data folder for a start, so that transactions continue where they stopped.
//
// kfake believes that it coordinates the transactions itself. This has three consequences:
//
//   - After a kill, it treats open transactions as aborted. But kcoord may continue or commit them.
//   - It ignores that markers from outside have ended a transaction. After a normal shutdown it opens the transaction
//     again.
//   - After a kill, it has lost the latest sequence numbers of the producers, so it would write a batch twice if a
//     producer sends it again.
//
// All of this can be derived from the logs, as Kafka's brokers do. So recoverFolder reads the logs and writes the files
// that kfake writes at shutdown: the snapshot of each partition, the open transactions, and the latest batches of each
// producer.
func recoverFolder(dir string) error {
	var meta struct {
		Version int `json:"version"`
	}
	if found, err := readJSON(filepath.Join(dir, "meta.json"), &meta); err != nil || !found {
		return err
	}
	if meta.Version != layoutVersion {
		return fmt.Errorf("embedded: the folder %s has version %d of kfake's layout, this build knows version %d: use the kcoord release that wrote it", dir, meta.Version, layoutVersion)
	}
	folders, err := os.ReadDir(filepath.Join(dir, "partitions"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	all := &recovered{open: map[int64]map[string]map[int32]int64{}}
	for _, f := range folders {
		topic, n, ok := parseFolderName(f.Name())
		if !f.IsDir() || !ok {
			continue
		}
		p := &partition{dir: filepath.Join(dir, "partitions", f.Name()), open: map[int64]int64{}, windows: map[int64]*seqWindow{}}
		if err := p.read(); err != nil {
			return fmt.Errorf("embedded: partition %s: %w", f.Name(), err)
		}
		if err := p.writeSnapshot(); err != nil {
			return fmt.Errorf("embedded: partition %s: %w", f.Name(), err)
		}
		all.add(topic, n, p)
	}
	return all.write(dir)
}

// parseFolderName splits the name of a partition's folder, such as "topic-0".
func parseFolderName(name string) (topic string, partition int32, ok bool) {
	at := strings.LastIndexByte(name, '-')
	if at < 0 {
		return "", 0, false
	}
	n, err := strconv.ParseInt(name[at+1:], 10, 32)
	topic, err2 := url.PathUnescape(name[:at])
	return topic, int32(n), err == nil && err2 == nil
}

// layoutVersion is the version of kfake's file layout, for the kfake version in go.mod.
const layoutVersion = 1

// recovered is the state that follows from the logs of all partitions.
type recovered struct {
	open    map[int64]map[string]map[int32]int64 // producer id → topic → partition → first offset of the transaction
	windows []seqWindow
}

func (r *recovered) add(topic string, n int32, p *partition) {
	for id, from := range p.open {
		if r.open[id] == nil {
			r.open[id] = map[string]map[int32]int64{}
		}
		if r.open[id][topic] == nil {
			r.open[id][topic] = map[int32]int64{}
		}
		r.open[id][topic][n] = from
	}
	for id, w := range p.windows {
		w.PID, w.Topic, w.Part = id, topic, n
		r.windows = append(r.windows, *w)
	}
}

// openTxn is an open transaction in kfake's session file.
type openTxn struct {
	PID                int64                      `json:"pid"`
	TxStart            time.Time                  `json:"txStart"`
	TxPartFirstOffsets map[string]map[int32]int64 `json:"txPartFirstOffsets"`
}

func (r *recovered) write(dir string) error {
	// Keep the other fields of the session file. kfake writes them only during a normal shutdown.
	session := map[string]json.RawMessage{}
	file := filepath.Join(dir, "session_state.json")
	if _, err := readJSON(file, &session); err != nil {
		return err
	}
	now := time.Now()
	open := make([]openTxn, 0, len(r.open))
	for id, where := range r.open {
		open = append(open, openTxn{id, now, where})
	}
	var err error
	if session["inProgressTxns"], err = json.Marshal(open); err != nil {
		return err
	}
	if session["shutdownAt"] == nil {
		if session["shutdownAt"], err = json.Marshal(now); err != nil {
			return err
		}
	}
	return errors.Join(
		writeJSON(file, session),
		writeJSON(filepath.Join(dir, "seq_windows.json"), seqWindows{layoutVersion, r.windows}),
	)
}

// snapshot is kfake's snapshot file of a partition.
type snapshot struct {
	Version          int           `json:"version"`
	HighWatermark    int64         `json:"high_watermark"`
	LastStableOffset int64         `json:"last_stable_offset"`
	LogStartOffset   int64         `json:"log_start_offset"`
	Epoch            int32         `json:"epoch"`
	LeaderNode       int32         `json:"leader_node,omitempty"`
	MaxTimestamp     int64         `json:"max_timestamp"`
	CreatedAt        time.Time     `json:"created_at"`
	AbortedTxns      []abortedTxn  `json:"aborted_txns,omitempty"`
	Segments         []segmentInfo `json:"segments"`
}

type abortedTxn struct {
	ProducerID  int64 `json:"producer_id"`
	FirstOffset int64 `json:"first_offset"`
	LastOffset  int64 `json:"last_offset"`
}

type segmentInfo struct {
	BaseOffset int64 `json:"base_offset"`
	Size       int64 `json:"size"`
	MinEpoch   int32 `json:"min_epoch,omitempty"`
	MaxEpoch   int32 `json:"max_epoch,omitempty"`
}

// partition is the state that follows from the log of one partition.
type partition struct {
	dir        string
	segments   []segmentInfo
	hasBatches bool // the log has at least one batch
	first      recordbatch.Header
	end        int64
	epoch      int32
	open       map[int64]int64
	aborted    []abortedTxn
	windows    map[int64]*seqWindow
}

// read reads the segments and removes a batch that was not written completely. Such a batch was never acknowledged.
func (p *partition) read() error {
	files, err := os.ReadDir(p.dir)
	if err != nil {
		return err
	}
	var bases []int64
	for _, f := range files {
		if name, is := strings.CutSuffix(f.Name(), ".dat"); is {
			if base, err := strconv.ParseInt(name, 10, 64); err == nil {
				bases = append(bases, base)
			}
		}
	}
	slices.Sort(bases)
	for _, base := range bases {
		if err := p.readSegment(base); err != nil {
			return err
		}
	}
	return nil
}

func (p *partition) readSegment(base int64) error {
	file := filepath.Join(p.dir, strconv.FormatInt(base, 10))
	raw, err := os.ReadFile(file + ".dat")
	if err != nil {
		return err
	}
	index, err := os.ReadFile(file + ".idx")
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	info := segmentInfo{BaseOffset: base}
	batches := 0
	for (batches+1)*indexEntry <= len(index) {
		b, err := recordbatch.Parse(raw[info.Size:], info.Size)
		if err != nil {
			break
		}
		epoch := int32(binary.LittleEndian.Uint32(index[batches*indexEntry+2:]))
		if batches == 0 {
			info.MinEpoch = epoch
		}
		info.MinEpoch, info.MaxEpoch = min(info.MinEpoch, epoch), max(info.MaxEpoch, epoch)
		p.add(&b, epoch)
		batches++
		info.Size += int64(len(b.Bytes()))
	}
	p.segments = append(p.segments, info)
	if info.Size == int64(len(raw)) && batches*indexEntry == len(index) {
		return nil
	}
	return errors.Join(os.Truncate(file+".dat", info.Size), os.Truncate(file+".idx", int64(batches*indexEntry)))
}

// indexEntry is the size of an entry in kfake's index. The index has one entry for each batch, which contains the
// batch's leader epoch.
const indexEntry = 15

// add updates the state with the next batch of the log.
func (p *partition) add(b *recordbatch.Batch, epoch int32) {
	if !p.hasBatches {
		p.hasBatches, p.first = true, b.Header
	}
	p.end, p.epoch = b.NextOffset(), epoch
	switch {
	case b.Attributes&recordbatch.Control != 0:
		if from, open := p.open[b.ProducerID]; open && !isCommit(b) {
			p.aborted = append(p.aborted, abortedTxn{b.ProducerID, from, b.BaseOffset})
		}
		delete(p.open, b.ProducerID)
		return
	case b.ProducerID < 0:
		return
	case b.Attributes&recordbatch.Transactional != 0:
		if _, open := p.open[b.ProducerID]; !open {
			p.open[b.ProducerID] = b.BaseOffset
		}
	}
	w := p.windows[b.ProducerID]
	if w == nil {
		w = &seqWindow{}
		p.windows[b.ProducerID] = w
	}
	w.add(b)
}

// isCommit reports whether a control batch commits its transaction.
func isCommit(b *recordbatch.Batch) bool {
	records := b.Iter()
	if !records.Next() {
		return false
	}
	t, err := b.Txn(&records.Record)
	return err == nil && t.Kind == storage.Commit
}

func (p *partition) writeSnapshot() error {
	file := filepath.Join(p.dir, "snapshot.json")
	var s snapshot
	if _, err := readJSON(file, &s); err != nil {
		s = snapshot{} // the file is incomplete, so continue with what the log contains
	}
	if s.CreatedAt.IsZero() {
		s.CreatedAt = time.UnixMilli(p.first.BaseTimestamp)
	}
	s.Version, s.Segments, s.AbortedTxns = layoutVersion, p.segments, p.aborted
	if !p.hasBatches { // retention or DeleteRecords may have emptied the log
		s.LastStableOffset = s.HighWatermark
		if len(s.Segments) == 0 && s.HighWatermark > 0 { // kfake ignores the snapshot of a log without segments
			s.Segments = []segmentInfo{{BaseOffset: s.HighWatermark}}
			if err := os.WriteFile(filepath.Join(p.dir, fmt.Sprint(s.HighWatermark, ".dat")), nil, 0o600); err != nil {
				return err
			}
		}
		return writeJSON(file, s)
	}
	s.HighWatermark, s.Epoch = p.end, max(p.epoch, s.Epoch)
	s.LogStartOffset = min(max(s.LogStartOffset, p.first.BaseOffset), p.end)
	s.LastStableOffset = p.end
	for _, from := range p.open {
		s.LastStableOffset = min(s.LastStableOffset, from)
	}
	return writeJSON(file, s)
}
