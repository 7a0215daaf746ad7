package offsets

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/runes"
	"golang.org/x/text/transform"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// headBytes is how many bytes at the start of a file are read to detect its separator and its columns. That is enough for several
// rows, even with the longest group ids.
const headBytes = 256 << 10

type csvRow struct {
	line  int
	cells []string // without the blank ones at the end
}

// rowReader reads the rows that are not empty.
type rowReader struct {
	csv   *csv.Reader
	in    *io.LimitedReader // limits the size of a row, because a missing quote makes the rest of the file one cell
	line  int               // the line number of the latest row
	cells int
}

func newRowReader(in io.Reader, separator rune) *rowReader {
	r := &rowReader{in: &io.LimitedReader{R: in}}
	r.csv = csv.NewReader(r.in)
	r.csv.Comma, r.csv.FieldsPerRecord = separator, -1
	return r
}

// next returns a row or io.EOF. After a csv.ParseError, it can go on with the next row.
func (r *rowReader) next() (csvRow, error) {
	for {
		r.in.N = maxRowBytes
		cells, err := r.csv.Read()
		if fault, ok := errors.AsType[*csv.ParseError](err); ok {
			r.line = fault.StartLine
		} else if err == nil {
			r.line, _ = r.csv.FieldPos(0)
		}
		switch r.cells += len(cells); {
		case r.in.N == 0:
			return csvRow{}, textfile.Exceeded("line %d begins a row that is longer than the limit of %d MiB: check its quotes", r.line, maxRowBytes>>20)
		case len(cells) > maxColumns, r.cells > maxCells:
			return csvRow{}, textfile.Exceeded("it has more than the limit of %d columns or %d cells", maxColumns, maxCells)
		case err != nil:
			return csvRow{line: r.line}, err
		}
		cells[0] = strings.TrimPrefix(cells[0], textfile.BOM) // files may have been concatenated
		for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
			cells = cells[:len(cells)-1]
		}
		if isExcelHint := r.line == 1 && slices.Equal(cells, []string{"sep="}); len(cells) > 0 && !isExcelHint {
			return csvRow{r.line, cells}, nil
		}
	}
}

func isSyntaxError(err error) bool { return errors.As(err, new(*csv.ParseError)) }

// firstEndsWithCR matches text whose first line ends with CR but no LF. Line breaks inside quotes do not count.
var firstEndsWithCR = regexp.MustCompile(`^([^"\r\n]|"[^"]*")*\r+[^\r\n]`)

// openTable returns the first rows of the table in a file, and a function that reads all its rows, starting with those same rows.
// The table begins at its header. If there is no header, it begins at the start of the file, so that no row is lost.
func openTable(text io.Reader) (head []csvRow, next func() (csvRow, error)) {
	buffered := bufio.NewReaderSize(text, headBytes)
	start, _ := buffered.Peek(headBytes) // after an error the next read fails too, and reports it
	text = buffered
	if firstEndsWithCR.Match(start) || !bytes.Contains(start, []byte("\n")) { // Excel's "CSV (Macintosh)" ends lines with CR, which package csv takes for text
		toLF := runes.Map(func(r rune) rune {
			if r == '\r' {
				return '\n'
			}
			return r
		})
		start, text = toLF.Bytes(start), transform.NewReader(text, toLF)
	}
	separator, head := findSeparator(start)
	firstLine := 0
	if i := slices.IndexFunc(head, csvRow.beginsTable); i >= 0 && head[i].isHeader() {
		head, firstLine = head[i:], head[i].line
	}
	rows := newRowReader(rowLimit.Reader(text), separator)
	return head, func() (csvRow, error) {
		for {
			row, err := rows.next()
			switch isInvalid := isSyntaxError(err); {
			case row.line < firstLine && (err == nil || isInvalid): // skip the rows above the table, such as a title
			case isInvalid:
				return row, fmt.Errorf("line %d is not CSV, because a quote is misplaced or missing: %s", row.line, csvForms)
			default:
				return row, err
			}
		}
	}
}

// findSeparator returns the separator of a CSV file, and the valid rows that it yields. It parses the start of the file with each
// possible separator, and picks the one whose table begins on the earliest line. If no separator yields a table, it picks the one
// that splits the first row into the most cells, because that leads to the best error message.
func findSeparator(start []byte) (best rune, bestRows []csvRow) {
	var bestRank []int
	for _, separator := range ",;\t" {
		var rows []csvRow
		for r := newRowReader(bytes.NewReader(start), separator); ; {
			if row, err := r.next(); err == nil {
				rows = append(rows, row)
			} else if !isSyntaxError(err) {
				break
			}
		}
		rank := []int{headBytes, 0}
		if i := slices.IndexFunc(rows, csvRow.beginsTable); i >= 0 {
			rank[0] = rows[i].line
		} else if len(rows) > 0 {
			rank[1] = 1 - len(rows[0].cells) // the lowest rank wins, so more cells are better; a single cell gives 0, the same as no rows
		}
		if bestRank == nil || slices.Compare(rank, bestRank) < 0 {
			best, bestRows, bestRank = separator, rows, rank
		}
	}
	return best, bestRows
}
