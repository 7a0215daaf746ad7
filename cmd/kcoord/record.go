package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/recordjson"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

type recordCommand struct {
	List   recordListCommand   `cmd:"" set:"only_output=json" help:"Print the stored records of a group or transactional id as JSON."`
	Decode recordDecodeCommand `cmd:"" help:"Decode records. Input and output have one JSON object per line."`
}

type recordDecodeCommand struct {
	File string `arg:"" optional:"" placeholder:"FILE" help:"File with lines like {\"type\":\"OffsetCommitValue\",\"key\":HEX,\"hex\":HEX}, or - for stdin."`
}

// Run writes a line for each input line, with an error if the record cannot be decoded.
func (d *recordDecodeCommand) Run() error {
	if d.File == "" {
		return usererror.Errorf("name a file, or read from stdin with: kcoord record decode -")
	}
	in := io.Reader(os.Stdin)
	if d.File != "-" {
		f, err := os.Open(d.File)
		if err != nil {
			return usererror.Mark(err)
		}
		defer f.Close()
		in = f
	}
	return decodeLines(in, os.Stdout)
}

// recordsLimit limits the length of a line, but not the number of lines, because only one line is in memory at a time.
var recordsLimit = textfile.Limit{LineBytes: 64 << 20}

func decodeLines(in io.Reader, out io.Writer) error {
	r, w := bufio.NewReader(textfile.NewReader(recordsLimit.Reader(in))), bufio.NewWriter(out)
	lines := table.JSON(w)
	var total, failed int
	for {
		text, err := r.ReadBytes('\n')
		if textfile.IsExceeded(err) {
			return errors.Join(usererror.Mark(err), w.Flush())
		}
		text = bytes.TrimPrefix(text, []byte(textfile.BOM)) // files may have been concatenated
		for line := range bytes.SplitSeq(text, []byte("\r")) {
			if len(bytes.TrimSpace(line)) == 0 {
				continue
			}
			described := recordjson.DescribeLine(line)
			total++
			if bytes.HasPrefix(described, []byte(`{"error":`)) {
				failed++
			}
			if _, err := lines.Write(append(described, '\n')); err != nil {
				return fmt.Errorf("writing: %w", err)
			}
		}
		if errors.Is(err, io.EOF) {
			return errors.Join(w.Flush(), reportUndecoded(failed, total))
		}
		if err != nil {
			return errors.Join(fmt.Errorf("reading: %w", err), w.Flush())
		}
	}
}

// reportUndecoded returns an error if all lines failed to decode. If only some failed, it prints a warning.
func reportUndecoded(failed, total int) error {
	if failed == 0 {
		return nil
	}
	if failed == total {
		return usererror.Errorf(`no line of the input is a record: write lines like {"type":"OffsetCommitValue","key":HEX,"hex":HEX}, as kcoord record list does`)
	}
	cli.PrintWarnings([]string{fmt.Sprintf("%d of %d lines cannot be decoded: see their errors in the output", failed, total)})
	return nil
}
