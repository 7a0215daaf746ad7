package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/internal/text/table"
)

// maxFindings limits how many findings of each kind the result lists.
const maxFindings = 1000

type verifyCommand struct{ logFlags }

// verdict is the result of kcoord log verify.
type verdict struct {
	Partitions int64 `json:"partitions"`
	Segments   int64 `json:"segments"`
	Bytes      int64 `json:"bytes"`
	Batches    int64 `json:"batches"`
	Records    int64 `json:"records"`

	DamagedPlaces  int64     `json:"damaged_places"`
	Damaged        []finding `json:"damaged"`
	Torn           []finding `json:"torn"`
	UnknownRecords int64     `json:"unknown_records"`
	Unknown        []finding `json:"unknown"`
	IsComplete     bool      `json:"complete"` // false if damage has stopped the check of a log before its end
}

type finding struct {
	File     string `json:"file"`
	Position int64  `json:"position"`
	Size     int64  `json:"size"`             // the number of bytes that cannot be read
	Offset   *int64 `json:"offset,omitempty"` // set only for a record in a valid batch
	Problem  string `json:"problem"`
}

func findingOf(d logdir.Damage) finding { return finding{d.File, d.Position, d.Size, nil, d.Problem} }

func (f finding) String() string {
	place := fmt.Sprintf("%s: byte %d", f.File, f.Position)
	if f.Offset != nil {
		place += fmt.Sprintf(", offset %d", *f.Offset)
	}
	return table.Plain(place + ": " + f.Problem)
}

func add(list *[]finding, f finding) {
	if len(*list) < maxFindings {
		*list = append(*list, f)
	}
}

var errStopped = errors.New("stopped at a damaged place")

// Run checks each log up to its first damaged batch, or with --skip-corrupt up to its end.
func (c *verifyCommand) Run(ctx context.Context) error {
	logs, size, err := c.find()
	if err != nil {
		return err
	}
	v := verdict{Partitions: int64(len(logs)), Bytes: size, Damaged: []finding{}, Torn: []finding{}, Unknown: []finding{}, IsComplete: true}
	progress := cli.NewProgress()
	defer progress.Clear()
	progress.Begin("checking", size)
	reader := logdir.Reader{OnRead: progress.Add, OnTorn: func(d logdir.Damage) { add(&v.Torn, findingOf(d)) }}
	reader.OnDamage = func(d logdir.Damage) error {
		v.DamagedPlaces++
		add(&v.Damaged, findingOf(d))
		if c.SkipCorrupt {
			return nil
		}
		return errStopped
	}
	for _, l := range logs {
		v.Segments += int64(len(l.Segments))
		d, f := &decoder{topic: l.Topic}, c.newFilter()
		err := reader.Read(ctx, l, func(b *logdir.Batch) error {
			v.check(b, d, f)
			return nil
		})
		if errors.Is(err, errStopped) {
			v.IsComplete = false
		} else if err != nil {
			return err
		}
	}
	progress.Clear()
	if err := v.print(c.Output); err != nil {
		return err
	}
	switch found := "found " + table.Count(v.DamagedPlaces, "damaged place"); {
	case !v.IsComplete:
		return fmt.Errorf("%s: add --skip-corrupt to check the batches after a damaged one", found)
	case v.DamagedPlaces > 0:
		return fmt.Errorf("%s: use another replica if there is one", found)
	}
	return nil
}

func (v *verdict) check(b *logdir.Batch, d *decoder, f *filter) {
	v.Batches++
	for r := range b.All {
		d.decode(b, r)
		if !f.selects(b, d) {
			continue
		}
		v.Records++
		if d.problem == nil {
			continue
		}
		found := finding{File: b.File, Position: b.Position, Offset: new(r.Offset), Problem: d.problem.Error()}
		if d.isNewer {
			v.UnknownRecords++
			add(&v.Unknown, found)
		} else {
			v.DamagedPlaces++
			add(&v.Damaged, found)
		}
	}
}

func (v *verdict) print(output string) error {
	if output == "json" {
		return json.NewEncoder(table.JSON(os.Stdout)).Encode(v)
	}
	for _, kind := range []struct {
		label  string
		listed []finding
		count  int64
	}{{"DAMAGED", v.Damaged, v.DamagedPlaces}, {"UNKNOWN", v.Unknown, v.UnknownRecords}, {"TORN", v.Torn, 0}} {
		for _, f := range kind.listed {
			fmt.Printf("%-7s  %v\n", kind.label, f)
		}
		if more := kind.count - int64(len(kind.listed)); more > 0 {
			fmt.Printf("%-7s  and %d more\n", kind.label, more)
		}
	}
	result := "no damage"
	if v.DamagedPlaces > 0 {
		result = table.Count(v.DamagedPlaces, "damaged place")
	}
	_, err := fmt.Printf("Checked %s in %s of %s: %s.\n", table.Count(v.Records, "record"), table.Count(v.Segments, "segment"), table.Count(v.Partitions, "partition"), result)
	return err
}
